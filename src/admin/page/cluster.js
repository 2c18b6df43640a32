// The cluster: its nodes, findings and sync mode, and the routes and upstreams of this node.

const ENDPOINTS_MAX = 5;
const ROUTE_SERIES_MAX = 500;
// The previous reading of the routes' requests; `null` until the view has made one.
let routeTotals = null;

function showNodes(status) {
  fill("nodes", status.nodes.map((node, place) => [
    [node.node_id, place ? [] : [" ", badge("quiet", "this node")]], nodeState(node), node.mode ?? "?",
    node.config_digest === null ? "?" : node.config_matches ? "same" : badge("soon", "differs"),
    node.version ?? "?", node.gossip_address ?? "?", node.listen_address ?? "?",
    node.state === "dead" || node.clock_offset_ms === null ? "?" : `${node.clock_offset_ms} ms`,
  ]));
}

const modeChange = (mode, current) => ({
  title: `Switch the whole cluster to ${mode} mode`, label: `Switch to ${mode}`,
  text: MEANINGS[mode] + ([mode, current].includes("bounded") ? " Windows in progress finish in the current mode." : ""),
  send: async () => {
    const { from } = await ask("/v1/mode", { method: "PUT", body: JSON.stringify({ mode }) });
    return [`Switched to ${mode} mode${from ? ` for windows that start after ${from}` : ""}.`];
  },
});

function showModes(status, { mode: current, conflicts = {} }) {
  show("mode", status.mode_configured ? `Set at runtime; the configured mode is ${status.mode_configured}` : "From the configuration");
  show("modes", Object.entries(MEANINGS).map(([mode, meaning]) => {
    const change = button(`modes:${mode}`, "Switch…", () => confirmChange(modeChange(mode, current)));
    change.setAttribute("aria-label", `Switch all nodes to ${mode}`);
    const active = pendingSwitch(status) ? badge("soon", "pending") : badge("good", "active");
    const state = mode === current ? active : conflicts[mode] ? null : element("div", "actions", change);
    const reason = conflicts[mode] && detail(prose(`Unavailable because of ${conflicts[mode]}.`));
    return element("li", "", element("div", "grow", element("b", "", mode), detail(meaning), reason), state);
  }));
}

function showRoutes(metric) {
  const requests = metric("requests_total");
  const total = sumBy(requests, "route");
  const limited = sumBy(metric("requests_rate_limited_total"), "route");
  const [ok, redirected, rejected, failed] = ["2xx", "3xx", "4xx", "5xx"]
    .map((kind) => sumBy(requests.filter((sample) => sample.status_class === kind), "route"));
  // A node has a limited number of route series, and counts further routes in the one without a name.
  const unnamed = metric("requests_rate_limited_total").length < ROUTE_SERIES_MAX ? "(no route)" : "(no route, or other routes)";
  const [before, at] = [routeTotals, performance.now()];
  routeTotals = { at, total };
  const routes = [...new Set(requests.map((sample) => sample.route))].filter((route) => route || total(route))
    .sort((a, b) => limited(b) - limited(a) || total(b) - total(a))
    .map((route) => ({ route, name: route || unnamed }));
  fillFiltered("traffic", routes, ({ route, name }) => [
    name, perSecond(before ? Math.max(0, 1000 * (total(route) - before.total(route)) / (at - before.at)) : undefined),
    ...[ok, redirected, rejected].map((count) => unlessZero("", count(route))), unlessZero("soon", limited(route)), unlessZero("now", failed(route)),
  ], "No requests yet.");
}

function showUpstreams(metric) {
  const upstreams = new Map(metric("upstream_requests_in_flight")
    .map((sample) => [sample.upstream, { name: sample.upstream, inFlight: sample.value, healthy: 0, down: [] }]));
  for (const { upstream, endpoint, state } of metric("upstream_endpoint")) {
    if (state === "good") upstreams.get(upstream).healthy += 1;
    else upstreams.get(upstream).down.push(`${endpoint}: ${state}`);
  }
  const retries = sumBy(metric("upstream_retries_total").filter((sample) => sample.outcome === "sent"), "upstream");
  const failures = sumBy(metric("upstream_failures_total"), "upstream");
  const severity = ({ healthy, down }) => (!healthy ? 2 : down.length ? 1 : 0);
  fillFiltered("upstreams", [...upstreams.values()].sort((a, b) => severity(b) - severity(a)), (upstream) => {
    const { name, inFlight, healthy, down } = upstream;
    const health = healthy + down.length ? `${healthy} of ${healthy + down.length} healthy` : "no endpoints";
    const more = down.length > ENDPOINTS_MAX ? [`and ${down.length - ENDPOINTS_MAX} more`] : [];
    return [
      name, [colored(`state ${["good", "soon", "now"][severity(upstream)]}`, health), [...down.slice(0, ENDPOINTS_MAX), ...more].map(detail)],
      unlessZero("", inFlight), unlessZero("", retries(name)), unlessZero("now", failures(name)),
    ];
  }, "No upstreams are configured.");
}

async function readCluster(statusRead) {
  const [status, mode, metric] = await Promise.all([statusRead, ask("/v1/mode"), readMetrics()]);
  showNodes(status);
  showFindings("findings", status.findings);
  showModes(status, mode);
  showRoutes(metric);
  showUpstreams(metric);
}
