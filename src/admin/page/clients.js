// The clients: the lookup, the ranking, bans, client limits and denials, and the changes for one client.

// Every node sends its denials, so they are read less often than the rest, in milliseconds.
const DENIALS_INTERVAL = 5000;
const COUNTERS_STEP = 10;
const OVERRIDES_MAX = 1000;
let counterCount = COUNTERS_STEP;
let lookedUp = "";
// The row whose name was clicked last.
let clicked = {};
let denialsQuery = { search: "", at: -Infinity };

const rowId = (table, label, { key, rule, period }) => `${table}:${label}:${key}:${rule}:${period}`;
// Slots and queues free up when requests end.
const resetsIn = (limit) => (["concurrent", "queue"].includes(limit.period) ? "–" : until(limit.window_end));
const ownLimit = (it) => `${limitTexts(it.rule, it.windows)}${it.until ? ` until ${moment(it.until)}` : ""}`;

// The name of a client, which opens its lookup. A name can be a credential, so it never goes into the address.
function clientButton(table, limit) {
  if (!limit.name && !limit.key) return clientName(limit);
  return button(rowId(table, "name", limit), clientName(limit), ({ target }) => {
    if (hasSelection(target)) return;
    clicked = limit;
    byId("client").value = limit.name?.trim() || `key:${limit.key}`;
    location.hash = "clients";
    scrollTo(0, 0);
    byId("client-form").requestSubmit();
  }, "name");
}

const counterCells = (table, limit) => [
  clientButton(table, limit), ruleLabel(limit.rule, limit.shadow), usage(limit), deniedCount(number(limit.denied), limit.shadow),
];

// Twice the current limit, in the syntax of `weir limits set`.
function doubled({ rule, period, limit }) {
  if (period === "concurrent") return `${2 * limit} concurrent`;
  if (period !== "rate") return `${2 * limit}/${period}`;
  const bucket = findRule(rule)?.windows.find((text) => text.includes(" burst ")) ?? "";
  return bucket.replace(/^\d+/, (rate) => 2 * rate).replace(/\d+$/, 2 * limit);
}

// Describes the change `label` for the client of `limit`, as `confirmChange` takes it.
function clientChange(label, limit) {
  const [name, rule] = [clientName(limit), `${findRule(limit.rule)?.shadow ? "shadow " : ""}rule "${limit.rule}"`];
  const call = async (method, endpoint, body, describe) => {
    const path = `/v1/limits/${encodeURIComponent(limit.rule)}/${endpoint}`;
    const result = await (body ? ask(path, { method, body: JSON.stringify({ key: limit.key, ...body }) }) : ask(`${path}?key=${limit.key}`, { method }));
    return [describe(result), ...result.unaware?.length ? [`Not confirmed by ${result.unaware.join(", ")}.`] : [], ...result.warnings];
  };
  return {
    Raise: {
      title: `Raise the limit of ${name}`, text: `This applies on all nodes under ${rule}. The client's usage is kept.`, label: "Set limit",
      fields: { limit: limitTexts(limit.rule, [doubled(limit)]), seconds: "" },
      send: (text, seconds) => call("PATCH", "client", { windows: [text], seconds }, () => `${name} now has ${text}.`),
    },
    Reset: {
      title: `Reset ${name}`, text: `This clears the client's usage and ban under ${rule} on all nodes.`, label: "Reset usage",
      send: () => call("POST", "reset", {}, (result) => (result.is_counted ? `Reset ${name}.` : `${name} has no usage.`)),
    },
    Ban: {
      title: `Ban ${name}`, text: `All nodes will deny its requests under ${rule}.`, label: "Ban client", fields: { seconds: "3600" },
      send: (_, seconds) => call("POST", "ban", { seconds }, (result) => `Banned ${name} until ${result.until}.`),
    },
    Lift: {
      title: `Lift the ban of ${name}`, text: `This applies on all nodes. The client's usage under ${rule} is unchanged.`, label: "Lift ban",
      send: () => call("POST", "unban", {}, (result) => (result.was_banned ? `Lifted the ban of ${name}.` : `${name} is no longer banned.`)),
    },
    Remove: {
      title: `Remove the limit of ${name}`, text: `The limits of ${rule} apply again on all nodes. The client's usage is kept.`, label: "Remove limit",
      send: () => call("DELETE", "client", null, () => `Removed the limit of ${name}.`),
    },
  }[label];
}

// The changes that the API accepts for the rule of `limit`, and that have an effect on its kind of limit.
function possibleChanges(limit) {
  if (limit.period === "ban") return ["Lift"];
  const accepts = (action) => Object.hasOwn(ranking.actions, limit.rule) && ranking.actions[limit.rule].includes(action);
  return [
    accepts("set") && limit.period !== "queue" && "Raise",
    accepts("reset") && limit.total > 0 && !["concurrent", "queue"].includes(limit.period) && "Reset",
    accepts("ban") && "Ban",
  ].filter(Boolean);
}

function actions(table, limit, labels = possibleChanges(limit)) {
  return element("div", "actions", labels.map((label) => {
    const change = clientChange(label, limit);
    const made = button(rowId(table, label, limit), `${label}…`, () => confirmChange(change));
    made.setAttribute("aria-label", `${change.title} under ${ruleText(limit.rule)}`);
    return made;
  }));
}

function showCounters() {
  const limits = ranking.limits.slice(0, counterCount);
  fill("counters", limits.map((limit) => [...counterCells("counters", limit), resetsIn(limit), actions("counters", limit)]), "No active counters.");
  const nodes = counted(ranking.answered.length + 1, "node");
  show("counters-notes", `Denials are a lower bound: those that ${nodes} counted in the current window. ${showing(limits.length, ranking.live_keys)}`);
  byId("counters-more").hidden = limits.length === ranking.limits.length;
}

const withWarnings = (text, { warnings = [] }) => prose([text, ...warnings.map((it) => `Warning: ${it}.`)].join(" ").trim());

function showBans(view) {
  byId("bans-section").hidden = !view.total && !view.warnings?.length;
  fill("bans", view.bans.map((ban) => [clientButton("bans", ban), ruleLabel(ban.rule, ban.shadow), until(ban.until), actions("bans", ban, ["Lift"])]));
  show("bans-shown", withWarnings(showing(view.bans.length, view.total), view));
}

function showOverrides(view) {
  byId("overrides-section").hidden = !view.total && !view.warnings?.length;
  fillFiltered("overrides", view.overrides, (it) => [clientButton("overrides", it), ruleLabel(it.rule), ownLimit(it), actions("overrides", it, ["Remove"])]);
  show("overrides-omitted", withWarnings(view.overrides.length === view.total
    ? "" : `Only the newest ${number(view.overrides.length)} of ${number(view.total)} limits are listed. Look up a client to see its limits.`, view));
}

// Reads the denials of the client `search`, or else of the request with that ID.
async function readDenials(search) {
  const query = denialsQuery = { search, at: performance.now() };
  const read = (filter) => ask(`/v1/denials?${new URLSearchParams({ ...filter, limit: ROWS_MAX })}`);
  try {
    let view = await read(search ? { client: search } : {});
    if (search && !view.total) {
      const ofRequest = await read({ request: search });
      if (ofRequest.total) view = ofRequest;
    }
    if (query !== denialsQuery) return;
    fill("denials", view.denials.map((it) => [
      [clientButton("denials", it), it.consumer && detail(`consumer ${it.consumer}`)], ruleLabel(it.rule, it.shadow),
      it.limit ? limitTexts(it.rule, [it.limit]) : "–", it.reason, deniedCount(atLeast(number(it.count), it.exact), it.shadow),
      Object.assign(colored("", ago(it.last)), { title: moment(it.last) }),
    ]), "No denials are recorded.");
    show("denials-notes", prose([`Read at ${timeOfDay()}. Recorded since ${view.since}.`, showing(view.denials.length, view.total), ...view.notes].join(" ")));
  } catch (error) {
    fill("denials", [], `The denials could not be read: ${error.message}`);
    show("denials-notes");
  }
}

function showClient(view) {
  byId("client-verdict").className = `notice ${{ true: "good", false: "now" }[view.verdict.admits] ?? ""}`;
  show("client-verdict", view.verdict.text);
  const rule = (it) => [ruleLabel(it.rule, it.shadow), it.name === view.client ? null : detail(clientName(it))];
  const nodes = (limit) => Object.entries(limit.replicas).filter(([, counts]) => counts.admitted)
    .map(([replica, counts]) => `${replica.split("/")[0]}: ${amount(limit, counts.admitted)}`).join(", ");
  const rows = [
    ...view.windows.map((it) => [rule(it), usage(it), nodes(it) || "–", resetsIn(it), actions("client-windows", it)]),
    ...view.overrides.map((it) => [rule(it), `Client limit: ${ownLimit(it)}`, "–", "–", actions("client-windows", it, ["Remove"])]),
  ];
  byId("client-table").hidden = !rows.length;
  fill("client-windows", rows);
  // The list has the newest first.
  const last = view.denials?.denials.find((it) => !it.shadow);
  show("client-notes", prose([...last ? [`Rule "${last.rule}" last denied it ${ago(last.last)}.`] : [], ...view.notes].join(" ")));
}

// A name also finds the client's other rules. If it was cut, escaped or trimmed, only the key of its row finds the client.
async function readClient(name) {
  const read = (text) => ask(`/v1/clients?${new URLSearchParams({ name: text })}`);
  const [key, view] = [clicked.name?.trim() === name && clicked.key, await read(name)];
  const hasKey = ({ windows, overrides }) => [...windows, ...overrides].some((it) => it.key === key);
  if (!key || hasKey(view)) return view;
  const ofKey = await read(`key:${key}`);
  return hasKey(ofKey) ? ofKey : view;
}

async function lookUp() {
  const name = lookedUp;
  const view = name && await readClient(name).catch((error) => (
    { verdict: { text: `The lookup failed: ${error.message}` }, windows: [], overrides: [], notes: [] }));
  if (name !== lookedUp) return;
  byId("client-result").hidden = !view;
  if (view) showClient(view);
}

async function readClients() {
  const [bans, overrides] = await Promise.all([ask(`/v1/bans?limit=${ROWS_MAX}`), ask(`/v1/overrides?limit=${OVERRIDES_MAX}`), readRanking()]);
  showCounters();
  showBans(bans);
  showOverrides(overrides);
  await Promise.all([lookUp(), performance.now() >= denialsQuery.at + DENIALS_INTERVAL && readDenials(denialsQuery.search)]);
}

onSubmit("client-form", () => {
  lookedUp = byId("client").value.trim();
  lookUp();
});
byId("client").oninput = () => { clicked = {}; };
onSubmit("denials-form", () => readDenials(byId("denials-search").value.trim()));
byId("counters-more").onclick = () => {
  counterCount += COUNTERS_STEP;
  showCounters();
};
