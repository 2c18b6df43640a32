"use strict";
// Requests, text and tables that all views share.

const TOKEN = "weir-admin-token";
const ROWS_MAX = 20;
// Longer words may wrap. An IPv4 address with a port has up to this many characters.
const WORD_MAX = 21;
// The units of limits other than windows, by the value of `period`.
const UNITS = { rate: "tokens", concurrent: "slots", queue: "queued" };
const MEANINGS = {
  gossip: "Nodes share their counts, so a client has one limit whichever node it reaches.",
  bounded: "Nodes divide each limit into allowances and never exceed it.",
  local: "Each node counts alone, so the cluster can admit each limit once per node.",
};
const byId = (id) => document.getElementById(id);
// The last response of `/v1/limits`.
let ranking = { limits: [], rules: [], reports: {}, money_rules: [], actions: {} };
// The node's clock minus the browser's, in milliseconds.
let clockOffset = 0;

// The token goes into a header field, and never into an address.
async function ask(path, options = {}) {
  const token = sessionStorage.getItem(TOKEN);
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const answer = await fetch(path, { ...options, headers, cache: "no-store", signal: AbortSignal.timeout(10000) });
  if (answer.ok) return path === "/metrics" ? answer.text() : answer.json();
  throw Object.assign(new Error((await answer.json()).message), { status: answer.status });
}

async function readRanking() {
  ranking = await ask("/v1/limits?limit=100&sort=share");
}

// Lets long words wrap after their punctuation, so that an address never breaks inside a number.
function wrappable(text) {
  const pieces = (word) => word.match(/[^.:/@=,_-]{1,16}[.:/@=,_-]?|./gsu).flatMap((piece) => [piece, document.createElement("wbr")]);
  return text.split(new RegExp(`(\\S{${WORD_MAX + 1},})`, "u")).flatMap((part, place) => (place % 2 ? pieces(part) : part));
}

// Whatever nodes and clients say is text here, and never markup.
function element(name, className, ...contents) {
  const made = document.createElement(name);
  if (className) made.className = className;
  made.append(...contents.flat(Infinity).flatMap((content) => (typeof content === "string" ? wrappable(content) : content ?? [])));
  made.normalize();
  return made;
}

// Leaves equal contents alone, so that a refresh keeps the focus and the selection, and screen readers stay silent.
function show(id, ...contents) {
  const [target, focused] = [byId(id), document.activeElement.id];
  const nodes = [...element("div", "", contents).childNodes];
  if (nodes.length === target.childNodes.length && nodes.every((node, place) => node.isEqualNode(target.childNodes[place]))) return;
  target.replaceChildren(...nodes);
  if (focused.startsWith(`${id}:`)) byId(focused)?.focus({ preventScroll: true });
}

const hasSelection = (part) => !getSelection().isCollapsed && getSelection().containsNode(part, true);

// Text in backticks becomes code, and timestamps lose their fractions.
const prose = (text) => text.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, moment).split("`")
  .map((part, place) => (place % 2 ? element("code", "", part) : part));
const colored = (kind, text) => element("span", kind, text);
const badge = (kind, text) => element("span", `badge ${kind}`, text);
const detail = (text) => element("span", "detail", text);
const button = (id, label, onclick, className = "") => Object.assign(element("button", className, label), { id, onclick });

const now = () => Date.now() + clockOffset;
const moment = (time) => `${time.slice(0, 10)} ${time.slice(11, 19)} UTC`;
const timeOfDay = () => `${new Date(now()).toISOString().slice(11, 19)} UTC`;
const until = (time) => lasting((Date.parse(time) - now()) / 1000);
const ago = (time) => `${lasting((now() - Date.parse(time)) / 1000)} ago`;
function lasting(seconds) {
  const [length, unit] = [[86400, "days"], [3600, "h"], [60, "min"]].find(([length]) => seconds >= 2 * length) ?? [1, "s"];
  return `${Math.max(0, Math.floor(seconds / length))} ${unit}`;
}

const number = (count) => count.toLocaleString("en");
const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;
const perSecond = (rate) => (rate === undefined ? "–" : rate < 10 ? rate.toFixed(1) : number(Math.round(rate)));
const atLeast = (text, exact) => (exact ? text : `at\u00a0least ${text}`);
const unlessZero = (kind, count) => colored(count ? kind : "quiet", number(count));
const showing = (count, total) => (count < total ? `Showing ${number(count)} of ${number(total)}.` : "");

// Rules that count money do so in millionths of a dollar.
const isMoney = ({ rule, period }) => ranking.money_rules.includes(rule) && !["concurrent", "queue", "ban"].includes(period);
const dollars = (count) => `$${Math.floor(count / 1e6)}${count % 1e6 ? `.${String(count % 1e6).padStart(6, "0").replace(/0{1,4}$/, "")}` : ""}`;
const amount = (limit, count) => (isMoney(limit) ? dollars(count) : number(count));
// Writes the amounts in limits such as `5000000/month` or `1000/second burst 5000` in the unit of `rule`.
const limitTexts = (rule, texts) => texts
  .map((text) => (ranking.money_rules.includes(rule) ? text.replace(/^\d+(?=\/)|(?<= burst )\d+/g, dollars) : text)).join(", ");

const findRule = (name) => ranking.rules.find((rule) => rule.name === name);
const ruleLabel = (name, isShadow = findRule(name)?.shadow) => [name ?? "?", isShadow ? [" ", badge("shadow", "shadow")] : []];
const ruleText = (name) => (findRule(name)?.shadow ? `${name} (shadow)` : name);
const clientName = ({ name, key }) => name ?? (key ? `key:${key.slice(0, 12)}…` : "(unnamed clients)");
const deniedCount = (text, isShadow) => (isShadow ? colored("shadow", `${text} (shadow)`) : colored(text === "0" ? "quiet" : "", text));

function meter(fraction, kind = "") {
  const filled = element("span", kind);
  filled.style.width = `${Math.min(100, 100 * fraction || 0)}%`;
  return element("span", "meter", filled);
}

// The usage of one limit. `admits` and `shadow` come from the API.
function usage(limit) {
  const kind = limit.admits ? "" : limit.shadow ? "shadow" : "now";
  if (limit.period === "ban") return badge(kind, limit.shadow ? "would be banned" : "banned");
  const unit = isMoney(limit) && limit.period === "rate" ? "burst" : UNITS[limit.period] ?? `per ${limit.period ?? "window"}`;
  const scope = findRule(limit.rule)?.mode === "local" ? " on this node" : "";
  const text = `${amount(limit, limit.total)} of ${limit.limit === null ? "?" : amount(limit, limit.limit)} ${unit}${scope}`;
  const state = kind ? badge(kind, limit.shadow ? "would be denied" : "rate limited") : null;
  return element("div", "used", element("span", "", text), state, meter(limit.limit && limit.total / limit.limit, kind));
}

// Fills the table body `id` with `rows` of cells. Each cell takes the class of its column's heading.
function fill(id, rows, none) {
  const headings = [...byId(id).parentElement.tHead.rows[0].cells];
  const cell = (content, place) => {
    const made = element(place ? "td" : "th", headings[place].className, content);
    if (place) made.dataset.label = headings[place].textContent;
    else made.scope = "row";
    return made;
  };
  const empty = Object.assign(element("th", "empty", none), { colSpan: headings.length, scope: "row" });
  show(id, rows.length ? rows.map((cells) => element("tr", "", cells.map(cell))) : element("tr", "", empty));
}

// Fills a table with the first items whose name matches its filter.
function fillFiltered(id, items, cells, none) {
  const filter = byId(`${id}-filter`);
  filter.hidden = items.length <= ROWS_MAX && !filter.value;
  filter.oninput = () => fillFiltered(id, items, cells, none);
  const wanted = filter.value.trim().toLowerCase();
  const shown = items.filter((item) => clientName(item).toLowerCase().includes(wanted)).slice(0, ROWS_MAX);
  fill(id, shown.map(cells), items.length ? "No matches." : none);
  show(`${id}-shown`, showing(shown.length, items.length));
}

// Replaces the options of a list if they have changed, and keeps the selection.
function setOptions(id, values, label = (value) => value) {
  const selected = byId(id).value;
  show(id, values.map((value) => new Option(label(value), value)));
  if (values.includes(selected)) byId(id).value = selected;
}

function onSubmit(id, action) {
  byId(id).addEventListener("submit", (event) => {
    event.preventDefault();
    action();
  });
}

// Asks before a change. `fields` has the initial `limit` and `seconds`, if the change needs them. `send` gets their values, and
// returns a description of the result and its warnings.
function confirmChange({ title, text, label, fields = {}, send }) {
  show("confirm-title", `${title}?`);
  show("confirm-text", text);
  show("confirm-yes", label);
  byId("confirm-limit-label").hidden = byId("confirm-forever").hidden = byId("confirm-forever").disabled = fields.limit === undefined;
  byId("confirm-duration-label").hidden = fields.seconds === undefined;
  byId("confirm-limit").value = fields.limit ?? "";
  byId("confirm-duration").value = fields.seconds ?? "";
  const [dialog, opener] = [byId("confirm"), document.activeElement.id];
  dialog.returnValue = "no";
  dialog.onclose = async () => {
    // A refresh may have replaced the button.
    byId(opener)?.focus({ preventScroll: true });
    if (dialog.returnValue !== "yes") return;
    try {
      const sentences = await send(byId("confirm-limit").value, Number(byId("confirm-duration").value) || undefined);
      show("outcome", colored(sentences.length > 1 ? "soon" : "good", prose(sentences.join(" "))));
    } catch (error) {
      show("outcome", colored("now", prose(`${error.status < 500 ? "Nothing changed" : "The change is not confirmed"}: ${error.message}`)));
    }
    refresh();
  };
  dialog.showModal();
  byId(fields.limit === undefined ? "confirm-no" : "confirm-limit").focus();
}

// Parses lines such as `weir_requests_total{route="a",status_class="2xx"} 5`. Returns a lookup of samples by metric name.
async function readMetrics() {
  const samples = new Map();
  for (const [, name, labels, value] of (await ask("/metrics")).matchAll(/^weir_((?:requests|decisions|rule|upstream)_\w+)\{(.*)\} ([0-9.e+]+)$/gm)) {
    const sample = { value: Number(value) };
    for (const [, label, escaped] of labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)) {
      sample[label] = escaped.replace(/\\(.)/g, (_, c) => (c === "n" ? "\n" : c));
    }
    if (!samples.has(name)) samples.set(name, []);
    samples.get(name).push(sample);
  }
  return (name) => samples.get(name) ?? [];
}

// Sums samples by the value of a label, and returns a lookup function.
function sumBy(samples, label) {
  const sums = new Map();
  for (const sample of samples) sums.set(sample[label], (sums.get(sample[label]) ?? 0) + sample.value);
  return (name) => sums.get(name) ?? 0;
}
