"use strict";
// Fetches dashboard.json every two seconds and draws it. Text is only ever set as text, never as HTML.

const REFRESH_MS = 2000;
const GROUPS_SHOWN = 30;
const OUTAGES_LISTED = 200;
const HOUR = 3600e3;
const PERIODS = [24 * HOUR, 7 * 24 * HOUR, 30 * 24 * HOUR];
const TONES = ["bad", "warn", "active", "good", "idle"];
const GRAVITY_TONES = { down: "bad", risk: "warn", note: "idle" };
const SEVERITIES = ["info", "warning", "error"];
const SEVERITY_TONES = { info: "idle", warning: "warn", error: "bad" };

const byId = (id) => document.getElementById(id);
const chosen = (id) => Number(byId(id).querySelector(":checked").value);
let state;
let showsAllGroups = false;

// make("div.cell.bad", child, "text"); empty children are left out.
function make(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(tag);
  element.classList.add(...classes);
  element.append(...children.filter(Boolean));
  return element;
}

// Changes only the nodes that differ, and so keeps the reader's selection.
function patch(parent, children) {
  children.forEach((child, at) => {
    const old = parent.childNodes[at];
    if (!old) parent.append(child);
    else if (old.isEqualNode(child)) return;
    else if (old.cloneNode().isEqualNode(child.cloneNode())) patch(old, [...child.childNodes]);
    else old.replaceWith(child);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

const fill = (id, children) => patch(byId(id), children);

function fillOrHide(id, children) {
  fill(id, children);
  byId(id).closest("section").hidden = !children.length;
}

const small = (text) => text && make("small", text);
const pill = (tone, label) => make("span.pill." + tone, label);
const orEmpty = (items, text) => (items.length ? items : [make("li.empty", text)]);
// Only for crm's own advice, in which backticks enclose a command. All other text may quote a program.
const advice = (text) => text.split(/`([^`]+)`/).map((part, at) => (at % 2 ? make("code", part) : part));

function matches(filterId, texts) {
  const text = texts.join(" ").toLowerCase();
  return byId(filterId).value.toLowerCase().split(/\s+/).every((word) => text.includes(word));
}

const DAY_FORMAT = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric" });
const TIME_FORMAT = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });
const MINUTE_FORMAT = new Intl.DateTimeFormat(undefined, { timeStyle: "short", hourCycle: "h23" });

function clock(moment) {
  const date = new Date(moment);
  const isToday = date.toDateString() === new Date(state.now).toDateString();
  return (isToday ? "" : DAY_FORMAT.format(date) + " ") + TIME_FORMAT.format(date);
}

function drawVerdict({ tone, label, detail }) {
  byId("banner").className = tone;
  fill("verdict", [make("h1", label), make("p", detail)]);
  document.title = label + " · " + (state ? state.cluster : "crm");
}

function problem(one) {
  const since = one.since && `since ${clock(one.since)} (${one.lasts})`;
  const began = one.details?.began ? `at ${clock(one.details.began)}, ` : "";
  const why = began + [one.why, one.awaits].filter(Boolean).join("; ");
  const tone = GRAVITY_TONES[one.gravity];
  return make(`li.${tone}${one.follows_from ? ".follows" : ""}`, pill(tone, one.gravity.toUpperCase()), make("div",
    make("div.title", make("b", one.what), small(since)),
    make("p", why),
    one.next && make("p", make("b", "Next: "), ...advice(one.next))));
}

const dotted = (tag) => ({ tone, label, detail }) => make(`${tag}.dot.${tone}`, label, " ", small(detail));

// What proves a standby ready is only in its cell's title.
const isPlain = (label) => label === "ready";

function gridRow(row) {
  const heading = make("th",
    make("div.title", make("b", row.name), row.state && pill(row.state.tone, row.state.label),
      ...row.addresses.map((address) => make("span.address", address))),
    row.resources.length && make("div.resources", ...row.resources.map(dotted("span"))),
    small(row.state?.detail));
  heading.scope = "row";
  const cells = row.cells.map(({ tone, label, detail }, at) => {
    const cell = make("td", make("div.cell." + tone, label, !isPlain(label) && small(detail)));
    cell.dataset.node = state.columns[at];
    cell.title = detail;
    return cell;
  });
  return make("tr", heading, ...cells);
}

function grid(rows) {
  const heading = make("tr", make("th"), ...state.columns.map((node) => make("th", node)));
  return rows.length ? [make("thead", heading), make("tbody", ...rows.map(gridRow))] : [];
}

// Of many groups, those in trouble come first.
function shownGroups() {
  const names = (row) => [row.name, row.state.label, ...row.addresses, ...row.resources.map((one) => one.label)];
  const found = state.groups.filter((row) => matches("group-filter", names(row)));
  const worst = (row) => Math.min(...row.cells.map((cell) => TONES.indexOf(cell.tone)), 2);
  const rank = (row) => 3 * Math.min(TONES.indexOf(row.state.tone), 2) + worst(row);
  if (found.length > GROUPS_SHOWN) found.sort((a, b) => rank(a) - rank(b));
  byId("all-groups").hidden = showsAllGroups || found.length <= GROUPS_SHOWN;
  byId("all-groups").textContent = `Show all ${found.length} groups`;
  return showsAllGroups ? found : found.slice(0, GROUPS_SHOWN);
}

function card(one) {
  return make("li", make("div.title", make("b", one.name), one.state && pill(one.state.tone, one.state.label)),
    small(one.state?.detail), ...one.lines.map(dotted("div")));
}

function drawOutages(outages) {
  const length = (one) => (one.tone === "idle" ? 0 : (one.ended ?? state.now) - one.began);
  outages.sort(chosen("order") ? (a, b) => length(b) - length(a) : (a, b) => b.began - a.began);
  const line = (one) => make("li", make("time", clock(one.began), one.ended && " – " + clock(one.ended)),
    pill(one.tone, one.length), make("b", one.group), make("span", one.account));
  const rest = outages.splice(OUTAGES_LISTED).length;
  const more = rest ? [make("li.empty", `${rest} more are not listed; filter the groups.`)] : [];
  fill("outages", orEmpty([...outages.map(line), ...more], "No outage is recorded in this period."));
}

function drawTimeline(groups) {
  const period = chosen("period");
  // A history that is shorter than the period fills the width.
  const oldest = Math.min(state.now - 60e3, ...state.timeline.map((lane) => lane.known_since));
  const start = Math.max(state.now - PERIODS[period], oldest);
  const span = state.now - start;
  const percent = (moment) => (100 * (Math.max(moment, start) - start)) / span;
  const isInPeriod = (outage) => (outage.ended ?? state.now) > start;
  const segment = (tone, began, ended, title) => {
    const bar = make("i." + tone);
    bar.style.right = (100 - percent(ended)).toFixed(2) + "%";
    bar.style.width = (percent(ended) - percent(began)).toFixed(2) + "%";
    bar.title = title;
    return bar;
  };
  const lanes = new Map(state.timeline.map((lane) => [lane.group, lane]));
  const rows = groups.flatMap(({ name }) => {
    const lane = lanes.get(name);
    const bars = lane.outages.filter(isInPeriod).map((one) =>
      segment(one.tone, one.began, one.ended ?? state.now, `${clock(one.began)}, ${one.length}: ${one.account}`));
    const served = lane.known_since < state.now && segment("good", lane.known_since, state.now, "");
    const figure = lane.availability[period];
    const text = figure === null ? "no data" : figure.toFixed(3) + " %";
    return [make("b", name), make("div.lane", served, ...bars), make("span.percent", text)];
  });
  const format = span > 72 * HOUR ? DAY_FORMAT : span > HOUR ? MINUTE_FORMAT : TIME_FORMAT;
  const ticks = [0, 1, 2, 3].map((quarter) => small(format.format(start + (quarter * span) / 4)));
  fill("timeline", [...rows, make("div.axis", ...ticks, small("now"))]);

  const outages = state.timeline.filter((lane) => matches("group-filter", [lane.group]) || groups.some((row) => row.name === lane.group))
    .flatMap((lane) => lane.outages.filter(isInPeriod).map((one) => ({ ...one, group: lane.group })));
  drawOutages(outages);
}

function drawEvents() {
  const least = chosen("severity");
  const found = state.events.filter((one) => SEVERITIES.indexOf(one.severity) >= least
    && matches("event-filter", [one.node, one.group, one.kind, one.text]));
  const line = (one) => make("li", make("time", clock(one.at)), pill(SEVERITY_TONES[one.severity], one.severity),
    make("span", one.node), make("span", one.text));
  const isFull = (severity) => state.events.filter((one) => one.severity === severity).length >= state.events_max;
  const limit = `Only the newest ${state.events_max} events of each severity are kept here; \`crm events\` has all.`;
  const note = SEVERITIES.slice(least).some(isFull) ? [make("li.empty", ...advice(limit))] : [];
  fill("events", orEmpty([...found.map(line), ...note], "No such event in the last day."));
}

function draw() {
  const main = document.querySelector("main");
  main.hidden = false;
  main.style.setProperty("--columns", state.columns.length);
  byId("cluster").textContent = state.cluster;
  byId("seen").textContent = `seen from ${state.seen_from} at ${clock(state.now)}`;
  fill("figures", state.figures.map(({ tone, label, detail }) => make("li." + tone, make("b", label), small(detail))));
  fillOrHide("problems", state.problems.map(problem));
  const groups = shownGroups();
  fill("groups", grid(groups));
  fillOrHide("services", grid(state.services));
  fillOrHide("needs", grid(state.needs));
  fill("nodes", state.nodes.map(card));
  fill("fencing", state.fencing.map(card));
  byId("protection").textContent = state.protection.replace(/^./, (first) => first.toUpperCase());
  drawTimeline(groups);
  drawEvents();
}

// Throws an error in plain words.
async function fetchState() {
  // The page's own URL may contain a login, which fetch() would refuse.
  const url = new URL("dashboard.json", location.origin + location.pathname);
  const answer = await fetch(url, { signal: AbortSignal.timeout(8000) }).catch(() => {
    throw new Error("crm web does not answer. It or its node may be stopped, the network may be down, " +
      "or its certificate is not trusted. Try the page of another node.");
  });
  if (answer.status === 401) throw new Error("the login was refused. Reload the page to log in again.");
  const body = await answer.json().catch(() => {
    throw new Error(`the answer (HTTP ${answer.status}) is incomplete, or does not come from crm web.`);
  });
  if (!answer.ok) throw new Error(body.error);
  return body;
}

async function refresh() {
  try {
    state = await fetchState();
    draw();
    drawVerdict(state.verdict);
    document.body.className = "";
  } catch (error) {
    const age = state ? `What follows is out of date, from ${clock(state.now)}. ` : "";
    drawVerdict({ tone: "idle", label: "No answer", detail: `${age}Reason: ${error.message}` });
    document.body.className = "stale";
  }
  setTimeout(refresh, REFRESH_MS);
}

document.addEventListener("input", draw);
byId("all-groups").addEventListener("click", () => {
  showsAllGroups = true;
  draw();
});
refresh();
