// The overview: whether one limit is enforced, the decisions over time, the nodes and the findings.

// The chart starts with the shortest span, and widens to the longest, in milliseconds.
const CHART_SPAN = [30000, 300000];
// Readings that are closer than this give erratic rates, in milliseconds.
const READING_GAP_MIN = 1000;
// These keep the overview on one screen.
const OVERVIEW_ROWS = { nodes: 5, clients: 5, findings: 2 };
// The findings about nodes that may run outside the cluster. A test compares them with `Split::ALL`.
const SPLIT_CODES = [
  "alone", "gossip-rejected", "duplicate-node-id", "node-silent", "seed-silent", "name-not-found", "too-many-members",
  "gossip-key-differs", "peer-unreachable", "peer-service-not-found",
];
const OUTCOMES = ["admitted", "denied"];
// The last response of `/v1/traffic`. Each node also has its `rates`, from its second reading on.
let traffic = { at: 0, nodes: [] };
let chartPoints = [];

const sum = (items, value) => items.reduce((total, item) => total + value(item), 0);
const urgentFindings = (status) => status.findings.filter((finding) => finding.urgency !== "note");
// A switch to bounded mode is only a note, but the mode's promise does not hold yet.
const pendingSwitch = (status) => status.findings.find(({ code, urgency }) => code === "modes-differ" && urgency === "note");
const needAttention = (count) => `${counted(count, "finding")} ${count === 1 ? "needs" : "need"} attention`;
const isSameRun = (a, b) => a.node_id === b.node_id && a.generation === b.generation;

// Each node counts from its own start, so rates compare only the nodes that are in both readings.
function recordTraffic(view) {
  if (Math.abs(view.at - traffic.at) < READING_GAP_MIN) return;
  for (const node of view.nodes) {
    const before = view.at > traffic.at && traffic.nodes.find((other) => isSameRun(other, node));
    if (before) node.rates = Object.fromEntries(OUTCOMES.map((kind) => [kind, 1000 * (node[kind] - before[kind]) / (view.at - traffic.at)]));
  }
  const measured = view.nodes.filter((node) => node.rates);
  if (measured.length) {
    const point = Object.fromEntries(OUTCOMES.map((kind) => [kind, sum(measured, (node) => node.rates[kind])]));
    if (!chartPoints.length) chartPoints.push({ ...point, at: traffic.at });
    chartPoints.push({ ...point, at: view.at });
  }
  chartPoints = chartPoints.filter(({ at }) => at >= view.at - CHART_SPAN[1] && at <= view.at);
  traffic = view;
}

function showAnswer(status) {
  const enforced = ranking.rules.filter((rule) => !rule.shadow);
  const [shadowCount, urgentCount] = [ranking.rules.length - enforced.length, urgentFindings(status).length];
  const localCount = enforced.filter((rule) => rule.mode === "local").length;
  const liveCount = status.nodes.filter((node) => node.state !== "dead").length;
  // A rule can have its own mode, so only the weakest promise holds for all. A limit that comes with each call has no rule.
  const mode = ["local", "gossip", "bounded"].find((name) => enforced.some((rule) => rule.mode === name)) ?? status.mode;
  let [kind, headline, meaning] = ["good", `${liveCount} nodes enforce each limit together`, MEANINGS[mode]];
  const first = status.urgency === "now" ? status.findings[0] : pendingSwitch(status) ?? urgentFindings(status)[0];
  if (first) {
    // A finding states its cause, and then details after a colon.
    const [cause, ...details] = first.problem.split(": ");
    [kind, headline] = [urgentCount ? status.urgency : "soon", prose(cause)];
    if (details.length) meaning = prose(`${details.join(": ")}.`);
    else if (mode !== "local") meaning = `${needAttention(urgentCount)}.`;
  } else if (!enforced.length && ranking.limits.every((limit) => limit.shadow)) [kind, headline, meaning] = ["quiet", "No rule is enforced", ""];
  else if (liveCount === 1) headline = "One node enforces the limits";
  else if (mode === "local") {
    const rules = localCount < enforced.length ? `${localCount} of ${enforced.length} rules` : "the limits";
    [kind, headline, meaning] = ["soon", `Each node enforces ${rules} on its own`, "The cluster can admit such a limit once per node."];
  }
  byId("answer").className = `full ${kind}`;
  show("headline", headline);
  show("meaning", meaning);
  show("mode-name", status.mode);
  show("ready-count", `${status.nodes.filter((node) => node.ready).length} of ${status.nodes.length}`);
  show("rule-count", number(enforced.length), shadowCount ? [" ", badge("shadow", `+${number(shadowCount)} shadow`)] : []);
}

function showChart(status) {
  const span = Math.max(CHART_SPAN[0], traffic.at - (chartPoints[0]?.at ?? traffic.at));
  const half = Math.max(2, ...chartPoints.flatMap((point) => [point.admitted, point.denied])) / 2;
  const step = 10 ** Math.floor(Math.log10(half));
  const top = 2 * step * Math.ceil(half / step);
  const x = (point) => 100 - 100 * (traffic.at - point.at) / span;
  for (const kind of OUTCOMES) {
    show(`${kind}-rate`, perSecond(chartPoints.at(-1)?.[kind]));
    show(`${kind}-total`, number(sum(traffic.nodes, (node) => node[kind])));
    const line = chartPoints.map((point) => `${x(point)},${100 - 100 * point[kind] / top}`).join(" ");
    byId(`chart-${kind}`).setAttribute("points", line);
    byId(`area-${kind}`).setAttribute("points", line && `${x(chartPoints[0])},100 ${line} ${x(chartPoints.at(-1))},100`);
  }
  show("chart-scale", [top, top / 2, 0].map((rate) => colored("", `${number(rate)}/s`)));
  show("chart-times", [`${lasting(span / 1000)} ago`, `${lasting(span / 2000)} ago`, "now"].map((text) => colored("", text)));
  const missing = status.nodes.filter((node) => !traffic.nodes.some((other) => isSameRun(other, node))).map((node) => node.node_id);
  if (!missing.length && urgentFindings(status).some(({ code }) => SPLIT_CODES.includes(code))) missing.push("the missing nodes");
  show("totals-scope", missing.length ? `Without ${missing.join(", ")}` : "All nodes, each since its start");
  const hasLocalCounts = status.nodes.length > 1 && ranking.rules.some((rule) => rule.mode === "local");
  show("limits-scope", missing.length ? "Some denials may be missing" : hasLocalCounts ? "Denials are those of all nodes" : "");
  byId("totals-scope").className = missing.length ? "soon" : "";
}

function nodeState({ state, ready }) {
  const states = { live: ["", "live"], dead: ["now", "unreachable"], leaving: ["soon", "stopping"] };
  const [kind, text] = state === "live" && ready !== null ? (ready ? ["good", "ready"] : ["soon", "not ready"]) : states[state];
  return colored(`state ${kind}`, text);
}

function showShares(status) {
  const rate = (counts) => counts?.rates && counts.rates.admitted + counts.rates.denied;
  const total = sum(traffic.nodes, (counts) => rate(counts) ?? 0);
  const nodes = [...status.nodes].sort((a, b) => Boolean(a.ready) - Boolean(b.ready)).slice(0, OVERVIEW_ROWS.nodes);
  fill("shares", nodes.map((node) => {
    const counts = traffic.nodes.find((other) => isSameRun(other, node));
    const totals = OUTCOMES.map((kind) => (counts ? unlessZero("", counts[kind]) : "–"));
    return [node.node_id, nodeState(node), element("div", "share", meter(rate(counts) / total), colored("", perSecond(rate(counts)))), ...totals];
  }));
  show("all-nodes", nodes.length < status.nodes.length ? `All ${status.nodes.length} nodes` : "Details");
}

function showFindings(id, findings) {
  const items = findings.map((finding) => element("li", finding.urgency === "note" ? "quiet" : finding.urgency,
    element("p", "", prose(finding.problem.replace(/[^?]$/, "$&."))),
    finding.remedy === "no action needed" ? null : element("p", "quiet", prose(`Action: ${finding.remedy}.`))));
  show(id, items.length ? items : element("li", "none good", element("span", "sign"), element("p", "", "Nothing needs attention.")));
}

async function readOverview(statusRead) {
  const [status] = await Promise.all([statusRead, readRanking()]);
  showAnswer(status);
  showChart(status);
  showShares(status);
  fill("limits", ranking.limits.slice(0, OVERVIEW_ROWS.clients).map((limit) => counterCells("limits", limit)), "No active counters.");
  showFindings("first-findings", status.findings.slice(0, OVERVIEW_ROWS.findings));
  byId("all-findings").hidden = status.findings.length <= OVERVIEW_ROWS.findings;
  show("all-findings", `All ${status.findings.length} findings`);
}
