// Draws what /v1/overview, /v1/history and /v1/figures answer. Text goes into the page as text only: names and errors
// come from other machines.
"use strict";

const pause = 1000; // between two questions, in ms
const patience = 4000; // a node waits up to a second for members that hang
const historyPause = 5000;
const ticketsPause = 60000; // keys change after hours

const at = id => document.getElementById(id);
const isProxy = () => at("who").textContent === "proxy";

function make(name, text, attributes = {}) {
	const e = document.createElement(name);
	e.textContent = text ?? "";
	for (const [k, v] of Object.entries(attributes)) e.setAttribute(k, v);
	return e;
}

// Units. All return an empty text for what is not known.
const digits = v => v >= 100 ? v.toFixed(0) : v >= 10 ? v.toFixed(1).replace(/\.0$/, "") : String(+v.toPrecision(2));
function scaled(v, step, units) {
	if (v === undefined || v === null) return "";
	let i = 0;
	for (; v >= step && i < units.length - 1; i++) v /= step;
	return digits(v) + units[i];
}
const count = v => scaled(v, 1000, ["", " k", " M", " G"]);
const bytes = v => v ? scaled(v, 1024, [" B", " KiB", " MiB", " GiB", " TiB"]) : "";
const time = v => !v ? "" : v >= 1 ? digits(v) + " s" : v >= 1e-3 ? digits(v * 1e3) + " ms" : digits(v * 1e6) + " µs";
const percent = v => v === undefined ? "" : Math.round(100 * v) + " %";
const days = date => date ? Math.floor((new Date(date) - Date.now()) / 864e5) + " days" : "";
function hits(r) {
	const reads = r.hits_per_second + r.misses_per_second;
	return reads > 0 ? percent(r.hits_per_second / reads) : "";
}
const since = date => date ? span(Date.now() - new Date(date)) : "";
const until = date => date ? span(new Date(date) - Date.now()) : "";
function span(ms) {
	const s = Math.max(0, ms / 1000);
	return s < 120 ? Math.round(s) + " s" : s < 7200 ? Math.round(s / 60) + " min" :
		s < 172800 ? Math.round(s / 3600) + " h" : Math.round(s / 86400) + " days";
}

// draw fills a table. A column is a name, a function of a row, and optionally a class that sets its width. The first
// column is the rows' header. Every column is always drawn, so that none moves between refreshes.
function draw(table, rows, columns, wrong = () => false) {
	const head = make("tr"), body = make("tbody"), thead = make("thead");
	head.append(...columns.map(([name, , width = ""]) => make("th", name, {scope: "col", class: width})));
	thead.append(head);
	for (const row of rows) {
		const tr = make("tr");
		if (wrong(row)) tr.className = "wrong";
		tr.append(...columns.map(([name, value, width = ""], i) => {
			const text = String(value(row) ?? ""); // the title shows a text that is too long for its cell
			return i === 0 ? make("th", text, {title: text, scope: "row"}) :
				make("td", text || "–", {title: text, "data-name": name, class: width});
		}));
		body.append(tr);
	}
	table.replaceChildren(thead, body);
}

const busiest = r => `${r.busiest_client} (${percent(r.busiest_client_part)})`;
const requests = [
	["Requests/s", r => count(r.requests_per_second)],
	["Hits", hits],
	["Failed/s", r => r.failures_per_second ? count(r.failures_per_second) : ""],
	["p50", r => time(r.p50_seconds)],
	["p99", r => time(r.p99_seconds)],
	["Conns", r => count(r.connections)],
];
const busy = [
	["Log sync", r => time(r.log_sync_seconds)],
	["Voters' answer", r => time(r.voters_round_seconds)],
	["CPU busy", r => percent(r.machine_busy)],
	["Memory", r => bytes(r.memory_bytes)],
];
const recent = columns => columns.map(([name, f]) => [name, row => row.recent ? f(row.recent) : ""]);

const members = [
	["Node", m => m.name, "wide"],
	["State", m => m.state + (m.voter || m.state === "memory" ? "" : ", no voter"), "wide"],
	...recent([...requests, ...busy]),
	["Sessions", m => m.error ? "" : count(m.sessions - (m.records ?? 0))],
	["Records", m => m.error ? "" : count(m.records ?? 0)],
	["Lag", m => m.error ? "" : count(m.lag)],
];
const details = [
	["Node", m => m.name, "wide"],
	["Version", m => m.version, "wide"],
	["Term", m => m.term],
	["Level", m => m.level],
	["Disk free", m => bytes(m.disk_bytes_free)],
	["Certificate", m => days(m.certificate_expires)],
	["Busiest client", m => m.recent?.busiest_client ? busiest(m.recent) : "", "long"],
	["Under way", m => m.doing, "long"],
];
const servers = [
	["Server", s => s.name, "long"],
	["State", s => s.state],
	["For", s => since(s.since)],
	["Used", s => s.used ? "yes" : "no"],
	["In flight", s => String(s.in_flight)],
	["Error", s => s.error, "long"],
];

const slowest = [
	["Request", s => s.request, "long"],
	["Node", s => s.node],
	["Took", s => time(s.seconds)],
	["Waited for a log entry", s => time(s.waiting_seconds)],
	["Leader's log", s => time(s.log_seconds)],
	["Majority", s => time(s.majority_seconds)],
	["Applied", s => time(s.apply_seconds)],
];
function showSlowest(rows) {
	at("slowest-section").hidden = !rows?.length;
	if (rows?.length) draw(at("slowest"), rows, slowest);
}

// A node has sets of ticket keys, a proxy the files that it brings them to.
const sets = [
	["Set", t => t.name],
	["Key in use for", t => since(t.keys.find(k => k.state === "encrypts")?.from)],
	["Next key in", t => until(t.keys.find(k => k.state === "next")?.from)],
	["Machines", t => String(t.agents.length)],
	["Trouble", t => failures(t).join("; "), "long"],
];
const failures = set => set.agents.flatMap(a => a.files.filter(f => f.error).map(f => `${a.host}: ${f.error}`));
const files = [
	["File", t => t.file, "long"],
	["Set", t => t.set],
	["Keys", t => t.shared ? "the cluster's" : "this machine's own"],
	["For", t => since(t.since)],
	["Trouble", t => t.error, "long"],
];
function showTickets(rows, columns, wrong) {
	at("tickets-section").hidden = !rows?.length;
	if (rows?.length) draw(at("tickets"), rows, columns, wrong);
}

// headline sets the first line. A screen reader reads it aloud whenever it is assigned.
function headline(text, wrong) {
	if (at("verdict").textContent !== text) at("verdict").textContent = text;
	at("verdict").className = wrong ? "wrong" : "";
}

function showProblems(problems) {
	const lines = problems.length ? problems.map(p => (p.node ? p.node + ": " : "") + p.text) : ["All is well."];
	if (at("problems").textContent === lines.join("")) return; // keep the selection and the scroll position
	at("problems").replaceChildren(...lines.map(line => make("li", line)));
}

function show(o) {
	document.body.classList.remove("stale");
	headline(o.summary, o.problems.length > 0);
	showProblems(o.problems);
	if (o.servers) {
		at("who").textContent = "proxy";
		at("whose").textContent = "Servers";
		at("leader").textContent = `Sent again, to another server or over another connection: ${o.again}. ` +
			`Refused, as no server took them: ${o.refused}. Writes of unknown fate: ${o.unknown}.` +
			(o.recent?.busiest_client ? ` Most requests come from ${busiest(o.recent)}.` : "");
		draw(at("nodes"), o.servers, servers, s => s.state !== "ready");
		showSlowest(o.recent?.slowest);
		showTickets(o.tickets, files, t => t.error || !t.shared);
		document.title = "distcache proxy";
		return;
	}
	at("who").textContent = "as " + o.node + " sees it";
	at("here").textContent = " on " + o.node;
	const known = o.members.filter(m => !m.error);
	const alike = key => known.every(m => m[key] === known[0][key]);
	const all = [["level", "level "], ["version", "version "]].filter(([key]) => known[0]?.[key] && alike(key));
	at("leader").textContent = (o.members.some(m => m.state === "memory") ? "Sessions are in memory only" :
		o.leader ? `${o.leader} leads, in term ${o.term}` : `There is no leader, in term ${o.term}`) +
		all.map(([key, name]) => ", " + name + known[0][key]).join("") + ".";
	document.title = (o.problems.length ? "! " : "") + "distcache " + o.node;
	const byName = [...o.members].sort((a, b) => a.name < b.name ? -1 : 1);
	draw(at("nodes"), byName, members, m => o.problems.some(p => p.node === m.name));
	draw(at("details"), byName, details);
	at("details-section").hidden = false;
	showSlowest(o.slowest);
}

async function ask(path) {
	const r = await fetch(path, {signal: AbortSignal.timeout(patience), cache: "no-store"});
	const answer = await r.json();
	if (!r.ok) throw new Error(answer.error);
	return answer;
}

// away is how long a node may be silent before the browser goes to the page of another member, in ms.
const away = 2000;

// others are the pages of the members that answered when this node last said something.
let others = [], answered = Date.now();
async function watch() {
	try {
		if (!document.hidden) {
			const o = await ask("v1/overview");
			others = (o.members ?? []).filter(m => /^https?:/.test(m.page) && !m.error && m.name !== o.node)
				.map(m => m.page);
			show(o);
		}
		answered = Date.now();
	} catch (e) {
		if (others.length && Date.now() - answered > away) {
			location.replace(others[Math.floor(Math.random() * others.length)]);
			return;
		}
		document.body.classList.add("stale");
		const why = e instanceof TypeError || e.name === "TimeoutError" ? "" : ` (${e.message})`;
		const text = `No answer from this ${isProxy() ? "proxy" : "node"} since ` +
			`${new Date(answered).toLocaleTimeString()}${why}. Below is what it said last.` +
			(others.length ? " Another node's page follows." : "");
		headline(text, true);
	}
	setTimeout(watch, pause);
}

const sum = values => values.reduce((a, b) => a + b, 0);
const highest = values => Math.max(...values), lowest = values => Math.min(...values);

// A chart is a title, the name of its series, its unit, how the nodes' values combine into the cluster's, and
// optionally the top of its scale.
const plots = [
	["Requests per second", "requests_per_second", count, sum],
	["Failures per second", "failures_per_second", count, sum],
	["Latency, p99", "p99_seconds", time, highest],
	["Log sync", "log_sync_seconds", time, highest],
	["CPU busy", "machine_busy", percent, highest, 1],
	["Memory", "memory_bytes", bytes, highest],
	["Disk free", "disk_bytes_free", bytes, lowest],
];
const combinedNames = new Map([[sum, "total "], [highest, "highest "], [lowest, "lowest "]]);

const shortestSpan = 300; // of a chart, in seconds
const colors = 7; // that page.css defines
const color = i => "c" + i % colors;

// runs splits a series at its gaps, and returns the coordinates of each part.
function runs(values, point) {
	const all = [[]];
	values.forEach((v, i) => v === null ? all.push([]) : all.at(-1).push(point(v, i)));
	return all.filter(run => run.length).map(run => run.length > 1 ? run : [run[0], run[0]]); // a point has no line
}

// plot draws one line per node, with the newest values at the right. The chart is steps values wide.
function plot([name, key, unit, combine, top], nodes, steps) {
	const series = nodes.map(node => node.series[key] ?? []);
	const most = highest([0, ...series.map(values => highest(values))]);
	const latest = series.map(values => values.at(-1) ?? null).filter(v => v !== null);
	const value = latest.length ? unit(combine(latest)) : "";
	const now = value ? (nodes.length > 1 ? combinedNames.get(combine) : "") + value : "–";
	const peak = "peak " + (nodes.length > 1 ? "of a node " : "") + (unit(most) || "–");
	const figure = make("figure"), caption = make("figcaption", name);
	caption.append(make("b", now));
	const space = "http://www.w3.org/2000/svg", svg = document.createElementNS(space, "svg"), height = 50;
	svg.setAttribute("viewBox", `0 -2 ${steps - 1} ${height + 4}`);
	svg.setAttribute("preserveAspectRatio", "none");
	svg.setAttribute("role", "img");
	svg.setAttribute("aria-label", `${name}: now ${now}, ${peak}`);
	series.forEach((values, node) => {
		const point = (v, i) => `${steps - values.length + i},${height - height * v / (top || most || 1)}`;
		for (const run of runs(values, point)) {
			const line = document.createElementNS(space, "polyline");
			line.setAttribute("class", color(node));
			line.setAttribute("points", run.join(" "));
			svg.append(line);
		}
	});
	figure.append(caption, svg, make("span", peak, {class: "unit"}));
	return figure;
}

// ownHistory converts the history in /v1/figures to the form of /v1/history.
const ownHistory = series =>
	({step_seconds: series.step_seconds, samples: series.memory_bytes.length, nodes: [{name: "this proxy", series}]});

async function draws() {
	let next = pause;
	try {
		const f = await ask("v1/figures");
		at("protocols-section").hidden = !f.protocols?.length;
		draw(at("protocols"), f.protocols ?? [], [["Protocol", p => p.protocol], ...requests]);
		const h = isProxy() ? ownHistory(f.history) : await ask("v1/history");
		const steps = Math.max(shortestSpan / h.step_seconds, h.samples);
		const charts = plots.filter(([, key]) => !isProxy() || !["log_sync_seconds", "disk_bytes_free"].includes(key));
		at("plots").replaceChildren(...charts.map(chart => plot(chart, h.nodes, steps)));
		at("legend").replaceChildren(...h.samples ? h.nodes.map((n, i) => make("span", n.name, {class: color(i)})) :
			["The first values come after some seconds."]);
		const minutes = steps * h.step_seconds / 60;
		at("when").textContent = minutes >= 60 ? "The last hour" : `The last ${Math.round(minutes)} minutes`;
		if (h.samples) next = historyPause;
	} catch { /* watch says it */ }
	setTimeout(draws, next);
}

async function tickets() {
	try {
		if (!isProxy()) showTickets(await ask("v1/tickets"), sets, t => failures(t).length);
	} catch { /* without a cluster there are none */ }
	setTimeout(tickets, ticketsPause);
}

watch().then(() => Promise.all([draws(), tickets()]));
