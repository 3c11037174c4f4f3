// This script polls /v1/overview, /v1/history, /v1/figures and /v1/tickets, and renders the responses. It inserts
// strings only as text, never as markup, because names and error messages come from other machines.
"use strict";

// Polling intervals and timeouts, in milliseconds.
const overviewInterval = 1000;
const requestTimeout = 4000; // the node itself waits up to a second for members that hang
const historyInterval = 5000;
const ticketsInterval = 60000; // ticket keys rotate only every few hours

const byId = id => document.getElementById(id);
const isProxy = () => byId("source").textContent === "proxy";

function make(name, text, attributes = {}) {
	const e = document.createElement(name);
	e.textContent = text ?? "";
	for (const [k, v] of Object.entries(attributes)) e.setAttribute(k, v);
	return e;
}

/**
 * update gives parent the given children. It keeps the present nodes wherever it can, and changes only the text that
 * differs. So a selection survives a refresh, and a screen reader announces only news.
 * @type {(parent: Node, ...children: (Node | string)[]) => void}
 */
function update(parent, ...children) {
	children.forEach((child, i) => {
		const present = parent.childNodes[i], wanted = typeof child === "string" ? new Text(child) : child;
		if (!present) {
			parent.appendChild(wanted);
		} else if (present.nodeName !== wanted.nodeName) {
			present.replaceWith(wanted);
		} else if (present instanceof Text) {
			if (present.data !== wanted.data) present.data = wanted.data;
		} else {
			copyAttributes(present, wanted);
			update(present, ...wanted.childNodes);
		}
	});
	while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

/** @type {(to: Element, from: Element) => void} */
function copyAttributes(to, from) {
	for (const name of new Set([...to.getAttributeNames(), ...from.getAttributeNames()])) {
		const value = from.getAttribute(name);
		if (value === to.getAttribute(name)) continue;
		if (value === null) to.removeAttribute(name);
		else if (name === "style") to.style.cssText = value; // The Content-Security-Policy forbids setAttribute.
		else to.setAttribute(name, value);
	}
}

// Formatters for numbers with units. They return an empty string for an unknown value.
const digits = v => v >= 100 ? v.toFixed(0) : v >= 10 ? v.toFixed(1).replace(/\.0$/, "") : String(+v.toPrecision(2));
function scaled(v, step, units) {
	if (v === undefined || v === null) return "";
	let i = 0;
	for (; Math.round(v) >= step && i < units.length - 1; i++) v /= step;
	return digits(v) + units[i];
}
const count = v => scaled(v, 1000, ["", " k", " M", " G"]);
const exact = v => v.toLocaleString("en-US");
const bytes = v => v ? scaled(v, 1024, [" B", " KiB", " MiB", " GiB", " TiB"]) : "";
const time = v => v ? scaled(v * 1e6, 1000, [" µs", " ms", " s"]) : "";
const percent = v => v === undefined ? "" : Math.round(100 * v) + " %";
const days = date => date ? Math.floor((new Date(date) - Date.now()) / 864e5) + " days" : "";
function hits(r) {
	const reads = r.hits_per_second + r.misses_per_second;
	return reads > 0 ? percent(r.hits_per_second / reads) : "";
}
const since = date => date ? span(Date.now() - new Date(date)) : "";
const until = date => date ? span(new Date(date) - Date.now()) : "";
// clock formats a time in Unix milliseconds. It includes the date unless that is today.
function clock(ms) {
	const at = new Date(ms);
	return at.toDateString() === new Date().toDateString() ? at.toLocaleTimeString() : at.toLocaleString();
}
function span(ms) {
	const s = Math.max(0, ms / 1000);
	return s < 120 ? Math.round(s) + " s" : s < 7200 ? Math.round(s / 60) + " min" :
		s < 172800 ? Math.round(s / 3600) + " h" : Math.round(s / 86400) + " days";
}

// The severity of a problem is also the name of its CSS class. It is "problem" if the service or its redundancy is
// impaired, and otherwise "warning". Each severity has a color and a mark.
const severity = problem => problem.warning ? "warning" : "problem";
const worstSeverity = problems => problems.some(p => !p.warning) ? "problem" : problems.length ? "warning" : "";
const marks = {problem: "! ", warning: "* ", "": ""};

// draw fills table with rows. Each column is [title, function that returns a row's value, optional CSS width class].
// The first column holds the row headers. Empty columns are drawn too, so that the layout is stable between refreshes.
// severityOf returns a row's severity, or "" for a row without problems.
function draw(table, rows, columns, severityOf = () => "") {
	const head = make("tr"), body = make("tbody"), thead = make("thead");
	head.append(...columns.map(([name, , width = ""]) => make("th", name, {scope: "col", class: width})));
	thead.append(head);
	if (columns[0][2] === "name") { // Make room for the longest name, and for the mark before it.
		const longest = Math.max(0, ...rows.map(row => columns[0][1](row).length));
		head.firstChild.style.width = `clamp(6rem, ${0.55 * longest + 1.5}rem, 12rem)`;
	}
	for (const row of rows) {
		const tr = make("tr", "", {class: severityOf(row)});
		tr.append(...columns.map(([name, value, width = ""], i) => {
			const text = String(value(row) ?? "");
			return i === 0 ? make("th", text, {scope: "row"}) :
				make("td", text || "–", {"data-name": name, class: width});
		}));
		body.append(tr);
	}
	update(table, thead, body);
}

const busiest = r => `${r.busiest_client} (${percent(r.busiest_client_part)})`;
// A node cannot tell how many commands a proxy's messages stand for, so only a proxy's page speaks of requests.
const requestNoun = () => isProxy() ? "Requests" : "Messages";
const requestColumns = noun => [
	[noun + "/s", r => count(r.requests_per_second), "medium"],
	["Hits", hits],
	["Failed/s", r => r.failures_per_second ? count(r.failures_per_second) : "", "short"],
	["p50", r => time(r.p50_seconds)],
	["p99", r => time(r.p99_seconds)],
	["Conns", r => count(r.connections)],
];
const busy = [
	["Log fsync", r => time(r.log_sync_seconds)],
	["Quorum wait", r => time(r.voters_round_seconds)],
	["CPU busy", r => percent(r.machine_busy), "short"],
	["Memory", r => bytes(r.memory_bytes), "medium"],
];
const recent = columns =>
	columns.map(([name, f, width]) => [name, row => row.recent ? f(row.recent) : "", width]);

const members = [
	["Node", m => m.name, "name"],
	["State", m => m.state + (m.voter || m.state === "memory" ? "" : ", not a voter"), "wide"],
	...recent([...requestColumns("Messages"), ...busy]),
	["Keys", m => m.error ? "" : count(m.records ?? 0)],
	["TLS sessions", m => m.error ? "" : count(Math.max(0, m.sessions - (m.records ?? 0))), "short"],
	["Lag", m => m.error ? "" : count(m.lag)],
];
const details = [
	["Node", m => m.name, "name"],
	["Version", m => m.version, "wider"],
	["Term", m => m.term],
	["Level", m => m.level],
	["Disk free", m => bytes(m.disk_bytes_free), "medium"],
	["Certificate", m => days(m.certificate_expires), "medium"],
	["Busiest client", m => m.recent?.busiest_client ? busiest(m.recent) : "", "wider"],
	["In progress", m => m.doing, "long"],
];
const servers = [
	["Server", s => s.name, "long"],
	["State", s => s.state],
	["Duration", s => since(s.since)],
	["Cluster", s => s.cluster_id, "long"],
	["In use", s => s.used ? "yes" : "no"],
	["In flight", s => String(s.in_flight)],
	["Error", s => s.error, "long"],
];

/** @type {(used: number, limit?: number) => string} */
const countOf = (used, limit) => exact(used) + (limit ? " of " + exact(limit) : "");
/** @type {(used: number, limit?: number) => string} */
const bytesOf = (used, limit) => (bytes(used) || "0 B") + (limit ? " of " + bytes(limit) : "");

/**
 * policyOf says what database d does when it is full.
 * @type {(d: Database, usage?: Usage) => string}
 */
function policyOf(d, usage) {
	if (d.keep) return "keep";
	return d.max_keys || d.max_bytes || usage?.max_items || usage?.max_bytes ? "evict" : "refuse";
}

// writers maps the number of each database to the patterns of the access rules that may write it.
let writers = {};
const maxNamedWriters = 2;

/**
 * withWriters returns the number db, followed by the names of the database's applications, as in "26 (shop)".
 * @type {(db: number | string) => string}
 */
function withWriters(db) {
	const all = writers[db] ?? [], more = all.length > maxNamedWriters ? ", …" : "";
	return all.length ? `${db} (${all.slice(0, maxNamedWriters).join(", ")}${more})` : String(db);
}

/**
 * nameDatabases adds the names of their applications to the databases that a sentence mentions.
 * @type {(text: string) => string}
 */
const nameDatabases = text => text.replace(/\b(database) (\d+)\b/gi, (_, noun, db) => `${noun} ${withWriters(db)}`);

const databases = [
	["Database", d => withWriters(d.db), "wider"],
	["Keys", d => d.keys === undefined ? "" : countOf(d.keys, d.max_keys), "wider"],
	["Size", d => d.bytes === undefined ? "" : bytesOf(d.bytes, d.max_bytes), "wider"],
	["Policy", d => d.policy],
	["Evicted", d => d.evicted === undefined ? "" : exact(d.evicted)],
	["Refused writes", d => exact(d.refused ?? 0)],
];

/**
 * memoryRefusalRows returns a row of the table "Databases" for the writes that were refused for lack of memory, if any.
 * They are not counted per database.
 * @type {(refused?: number) => object[]}
 */
const memoryRefusalRows = refused => refused ? [{db: "any", policy: "refuse when memory is full", refused}] : [];

/**
 * Usage and Database are parts of /v1/overview.
 * @typedef {{keys: number, tls_sessions: number, max_items: number, bytes: number, max_bytes: number}} Usage
 * @typedef {{db: number, keys: number, bytes: number, max_keys?: number, max_bytes?: number, keep?: boolean,
 *     full: number, spared?: number, evicted: number, evicting?: string, refusing?: string}} Database
 *
 * A Gauge is one row of the section "Capacity". full is the used fraction of its limit, if it has a limit. level is the
 * severity of its state. warning is a line for the section "Problems", if the node reports no problem for this state.
 * @typedef {{name: string, amount: string, full?: number, state?: string, level?: string, warning?: string}} Gauge
 */

const nearlyFull = 0.8; // the same threshold as in the warnings of "dc_admin check"

/**
 * fullnessWarning returns the state of a gauge that is above nearlyFull. A limit in bytes is hardly ever reached
 * exactly, so a gauge is full as soon as it shows 100 %.
 * @type {(full: number) => {state: string, level: string}}
 */
const fullnessWarning = full => ({state: Math.round(100 * full) >= 100 ? "full" : "nearly full", level: "warning"});

/** @type {(used: number, limit?: number) => number} */
const fraction = (used, limit) => limit ? used / limit : 0;

/**
 * storeGauge returns the row for one of the limits of the whole store.
 * @type {(name: string, amount: string, used: number, limit: number) => Gauge}
 */
function storeGauge(name, amount, used, limit) {
	if (!limit) return {name, amount, state: "no limit"};
	const gauge = {name, amount, full: used / limit};
	if (gauge.full <= nearlyFull) return gauge;
	const {state, level} = fullnessWarning(gauge.full);
	const warning = `the store is ${state}: ${name.toLowerCase()} ${amount}; at that limit, it evicts`;
	return {...gauge, state, level, warning};
}

/**
 * A KeyMemory describes the memory that the keys take. db is the database that takes the most, and is refused first.
 * @typedef {{used: number, limit: number, full: number, isRefusing: boolean, db?: number, dbBytes: number}} KeyMemory
 */

/**
 * keyMemoryOf returns the keys' memory. Like the node's warning, it describes the member that refuses keys, or else the
 * fullest member.
 * @type {(members: {key_memory_bytes?: number, key_memory_bytes_limit?: number, key_memory_full?: boolean,
 *     key_memory_db?: number, key_memory_db_bytes?: number}[]) => KeyMemory}
 */
function keyMemoryOf(members) {
	const fullness = m => fraction(m.key_memory_bytes ?? 0, m.key_memory_bytes_limit);
	const m = members.find(m => m.key_memory_full) ?? members.toSorted((a, b) => fullness(b) - fullness(a))[0] ?? {};
	return {
		used: m.key_memory_bytes ?? 0, limit: m.key_memory_bytes_limit ?? 0, full: fullness(m),
		isRefusing: !!m.key_memory_full,
		db: m.key_memory_db_bytes ? m.key_memory_db ?? 0 : undefined, dbBytes: m.key_memory_db_bytes ?? 0,
	};
}

/**
 * memoryGauges returns the row for the memory that the keys take, or no row if there is no limit on it.
 * @type {(memory: KeyMemory) => Gauge[]}
 */
function memoryGauges({used, limit, full, isRefusing}) {
	if (!limit) return [];
	const gauge = {name: "Key memory", amount: bytesOf(used, limit), full};
	if (isRefusing) return [{...gauge, state: "refusing keys", level: "problem"}];
	return [full >= nearlyFull ? {...gauge, ...fullnessWarning(full)} : gauge];
}

/**
 * isRefusedFirst reports whether memory is short, and database d takes the most of it.
 * @type {(d: Database, memory: KeyMemory) => boolean}
 */
const isRefusedFirst = (d, memory) => d.db === memory.db && (memory.isRefusing || memory.full >= nearlyFull);

/**
 * refusedFirstGauge returns the row for the database d that fills the memory. Its bar shows its share of that memory.
 * @type {(d: Database, memory: KeyMemory) => Gauge}
 */
function refusedFirstGauge(d, memory) {
	const gauge = {name: "Database " + withWriters(d.db), amount: `of the key memory; ${exact(d.keys)} keys`,
		full: fraction(memory.dbBytes, memory.limit)};
	if (memory.isRefusing) return {...gauge, state: "refusing keys", level: "problem"};
	if (d.refusing) return {...gauge, state: "refusing writes", level: "problem"};
	return {...gauge, state: "fills the memory", level: "warning"};
}

/**
 * databaseAmount returns the text beside the bar of database d, which shows the fraction full.
 * @type {(d: Database, full: number) => string}
 */
function databaseAmount(d, full) {
	const own = Math.max(fraction(d.keys, d.max_keys), fraction(d.bytes, d.max_bytes));
	const noun = d.keys === 1 ? "key" : "keys";
	if (full > own) return `of a shared limit; ${exact(d.keys)} ${noun}, ${bytesOf(d.bytes)}`;
	return `${countOf(d.keys, d.max_keys)} ${d.max_keys ? "keys" : noun}, ${bytesOf(d.bytes, d.max_bytes)}`;
}

/**
 * databaseGauge returns the row for database d. Its bar shows the tightest limit: the database's own, the limit of all
 * kept databases, or the limit of the whole store.
 * @type {(d: Database, usage: Usage) => Gauge}
 */
function databaseGauge(d, usage) {
	const share = Math.max(fraction(d.keys, usage.max_items), fraction(d.bytes, usage.max_bytes));
	const full = Math.max(d.full, share);
	const hasLimit = d.max_keys || d.max_bytes || usage.max_items || usage.max_bytes;
	const gauge = {name: "Database " + withWriters(d.db), amount: databaseAmount(d, full),
		full: hasLimit ? full : undefined};
	if (d.refusing) return {...gauge, state: "refusing writes", level: "problem"};
	if (d.evicting) return {...gauge, state: "lost keys", level: "warning"};
	if (d.keep) return {...gauge, ...d.full > nearlyFull ? fullnessWarning(d.full) : {state: "never evicts"}};
	if (d.spared > nearlyFull) return {...gauge, ...fullnessWarning(full)};
	// A cache that fills its own limit works as the operator has asked, so its state has no severity. The state must
	// not depend on d.evicted, which starts again when a node restarts.
	if (d.full > nearlyFull) return {...gauge, state: "evicts at its limit"};
	return share > nearlyFull ? {...gauge, ...fullnessWarning(share)} : gauge;
}

/** @type {(gauge: Gauge) => HTMLElement} */
function drawGauge({name, amount, full, state = "", level = ""}) {
	const filled = make("div");
	filled.style.width = 100 * Math.min(1, full ?? 0) + "%";
	const bar = make("div", "", {class: "bar", "aria-hidden": true}); // The percentage says the same.
	bar.append(filled);
	const row = make("li", "", {class: level});
	row.append(make("b", name), bar, make("span", percent(full), {class: "percent"}),
		make("span", amount, {class: "amount"}), make("span", state, {class: "state"}));
	return row;
}

/**
 * storeGauges returns the rows for the whole store.
 * @type {(usage: Usage, memory: KeyMemory) => Gauge[]}
 */
function storeGauges(usage, memory) {
	const items = usage.keys + usage.tls_sessions;
	const included = usage.tls_sessions ? ` (TLS sessions: ${exact(usage.tls_sessions)})` : "";
	return [
		storeGauge("All keys", countOf(items, usage.max_items) + included, items, usage.max_items),
		storeGauge("Total size", bytesOf(usage.bytes, usage.max_bytes), usage.bytes, usage.max_bytes),
		...memoryGauges(memory),
	];
}

const maxDatabaseBars = 16; // as many as fit on a laptop's first screen

/**
 * urgentGauges returns the rows of at most maxDatabaseBars databases. It prefers those with a severity, then the
 * fullest, and then the largest. The database that fills the memory comes first, then those that refuse writes, and
 * then the others in the order of list.
 * @type {(list: Database[], usage: Usage, memory: KeyMemory) => Gauge[]}
 */
function urgentGauges(list, usage, memory) {
	const urgency = gauge => ["warning", "problem"].indexOf(gauge.level);
	const first = list.filter(d => isRefusedFirst(d, memory)).map(d => refusedFirstGauge(d, memory));
	const gauges = list.filter(d => !isRefusedFirst(d, memory))
		.map(d => ({...databaseGauge(d, usage), bytes: d.bytes}));
	const ranked = [...gauges].sort((a, b) =>
		urgency(b) - urgency(a) || (b.full ?? 0) - (a.full ?? 0) || b.bytes - a.bytes);
	const shown = gauges.filter(gauge => first.length + ranked.indexOf(gauge) < maxDatabaseBars);
	return [...first, ...shown.toSorted((a, b) => (b.level === "problem") - (a.level === "problem"))];
}

/**
 * showCapacity draws the bars of the store and of its databases.
 * @type {(store: Gauge[], usage: Usage, list: Database[], memory: KeyMemory) => void}
 */
function showCapacity(store, usage, list, memory) {
	byId("capacity-section").hidden = false;
	const databaseRows = urgentGauges(list, usage, memory).map(drawGauge);
	databaseRows[0]?.classList.add("first-database");
	update(byId("capacity"), ...store.map(drawGauge), ...databaseRows);
	byId("all-databases").hidden = databaseRows.length === list.length;
	update(byId("all-databases"), `These are the ${maxDatabaseBars} fullest of ${list.length} databases. Show all.`);
}

/** @type {(memory: KeyMemory) => string} */
const holderClause = memory => memory.db === undefined ? "" : `, and database ${memory.db} holds the most`;

/**
 * refusalNotices returns the headline's sentences about writes that memory or a limit refuses.
 * @type {(list: Database[], memory: KeyMemory) => string[]}
 */
function refusalNotices(list, memory) {
	const notices = [], refusing = list.filter(d => d.refusing);
	if (memory.isRefusing) notices.push(`Memory is full${holderClause(memory)}. New keys are refused.`);
	if (refusing.length > 1) notices.push(`${refusing.length} databases refuse writes.`);
	if (refusing.length === 1) notices.push(`Database ${refusing[0].db} refuses writes.`);
	return notices;
}

/** @typedef {{node?: string, kind?: string, text: string, warning?: boolean}} Problem */

// For these kinds of problem, the pattern matches a headline that has already said what is wrong.
const headlinePatterns = {
	"no-leader": /./, "unreachable": /./, "no-server": /./, "server": /./, "foreign": /./,
	"not-ready": /not (ready|serving)/, "state": /not (ready|serving)/, "seal": /decrypt/, "capacity": /refuse/,
};
const maxNamedNodes = 3, maxProblemNotices = 2;

/**
 * leadingClause returns what is wrong according to problem p, without the details and the remedy that follow.
 * @type {(p: Problem) => string}
 */
const leadingClause = p => p.kind === "seal" ? "the seal key is missing" : p.text.split(/[:;] /)[0];

/**
 * problemNotices returns a short sentence for each of the first problems that the headline so far does not explain.
 * Nodes with the same problem share a sentence.
 * @type {(problems: Problem[], headlineSoFar: string) => string[]}
 */
function problemNotices(problems, headlineSoFar) {
	const unexplained = problems.filter(p => !p.warning && !headlinePatterns[p.kind]?.test(headlineSoFar));
	const notices = [...new Set(unexplained.map(leadingClause))].map(clause => {
		const nodes = [...new Set(unexplained.filter(p => p.node && leadingClause(p) === clause).map(p => p.node))];
		if (!nodes.length) return `${clause[0].toUpperCase()}${clause.slice(1)}.`;
		return `${nodes.length > maxNamedNodes ? nodes.length + " nodes" : nodes.sort().join(", ")}: ${clause}.`;
	});
	if (notices.length <= maxProblemNotices) return notices;
	return [...notices.slice(0, maxProblemNotices), "There are more problems."];
}

/**
 * describeState returns the headline for the overview o: whether the service works, and what is wrong.
 * @type {(o: {summary: string, databases?: Database[]}, problems: Problem[], memory: KeyMemory) => string}
 */
function describeState(o, problems, memory) {
	if (worstSeverity(problems) === "warning") {
		const isShort = memory.full >= nearlyFull;
		const shortage = isShort ? ` Memory is ${percent(memory.full)} full${holderClause(memory)}.` : "";
		const total = problems.length === 1 ? " There is 1 warning." : ` There are ${problems.length} warnings.`;
		return o.summary + shortage + total;
	}
	const start = [o.summary, ...refusalNotices(o.databases ?? [], memory)].join(" ");
	return [start, ...problemNotices(problems, start)].join(" ");
}

/** @type {Record<string, string>} */
const requestLabels = JSON.parse(byId("request-labels").textContent); // see labels.go
const slowest = [
	["Request", s => requestLabels[s.request] ?? s.request, "long"],
	["Node", s => s.node, "wider"],
	["Duration", s => time(s.seconds)],
	["Waited for a log entry", s => time(s.waiting_seconds)],
	["Leader's log", s => time(s.log_seconds)],
	["Majority", s => time(s.majority_seconds)],
	["Applied", s => time(s.apply_seconds)],
];
function showSlowest(rows) {
	byId("slowest-section").hidden = !rows?.length;
	if (rows?.length) draw(byId("slowest"), rows, slowest);
}

// Columns of the ticket key table. A node shows its key sets, and a proxy shows the key files that it writes.
const sets = [
	["Set", t => t.name],
	["Key in use for", t => since(t.keys.find(k => k.state === "encrypts")?.from)],
	["Next key in", t => until(t.keys.find(k => k.state === "next")?.from)],
	["Machines", t => String(t.agents.length)],
	["Error", t => failures(t).join("; "), "long"],
];
const failures = set => set.agents.flatMap(a => a.files.filter(f => f.error).map(f => `${a.host}: ${f.error}`));
const files = [
	["File", t => t.file, "long"],
	["Set", t => t.set],
	["Keys", t => t.shared ? "shared" : "local (not shared)"],
	["Duration", t => since(t.since)],
	["Error", t => t.error, "long"],
];
function showTickets(rows, columns, severityOf) {
	byId("tickets-section").hidden = !rows?.length;
	if (rows?.length) draw(byId("tickets"), rows, columns, severityOf);
}

// headline sets the page's status line and its title, and marks both with the severity level.
let pageName = "distcache";
function headline(summary, level) {
	update(byId("headline"), marks[level] + summary);
	byId("headline").className = level;
	document.title = marks[level] + pageName;
}

const maxListedProblems = 8; // Further problems are folded away, so that the nodes stay in sight.

function showProblems(problems) {
	const line = p => (p.warning ? "Warning: " : "") + (p.node ? p.node + ": " : "") + nameDatabases(p.text);
	const items = problems.length ? problems.map(p => make("li", line(p), {class: severity(p)})) :
		[make("li", "No problems found.")];
	update(byId("problems-title"), problems.length > 1 ? `Problems (${problems.length})` : "Problems");
	update(byId("problems"), ...items.slice(0, maxListedProblems));
	const folded = items.slice(maxListedProblems);
	byId("more-problems-section").hidden = !folded.length;
	update(byId("more-problems-title"), `${folded.length} more`);
	update(byId("more-problems"), ...folded);
}

// lastProblems holds the problems of the last response.
let lastProblems = [];

function show(o) {
	document.body.classList.remove("stale");
	pageName = "distcache " + (o.servers ? "proxy" : o.node);
	writers = o.writers ?? {};
	const memory = keyMemoryOf(o.members ?? []);
	const store = o.servers ? [] : storeGauges(o.usage, memory);
	const problems = [...o.problems, ...store.filter(g => g.warning).map(g => ({text: g.warning, warning: true}))];
	headline(nameDatabases(describeState(o, problems, memory)), worstSeverity(problems));
	showProblems(problems);
	lastProblems = problems;
	if (o.servers) {
		showProxy(o);
	} else {
		showCapacity(store, o.usage, o.databases ?? [], memory);
		showCluster(o);
	}
}

// In the line below the headline, the cluster ID has a text node of its own, so that it stays selected while the rest
// changes.

function showProxy(o) {
	update(byId("source"), "proxy");
	update(byId("nodes-title"), "Servers");
	update(byId("leader"), o.cluster_id ? `Cluster ${o.cluster_id}. ` : "",
		`Since this proxy started, it has retried ${exact(o.again)} requests, and refused ${exact(o.refused)} ` +
		`because no server was available. Writes with unknown outcome: ${exact(o.unknown)}.` +
		(o.cache ? " " + describeCache(o.cache) : "") +
		(o.recent?.busiest_client ? ` Most requests come from ${busiest(o.recent)}.` : ""));
	draw(byId("nodes"), o.servers, servers, s => s.state === "ready" ? "" : "problem");
	showSlowest(o.recent?.slowest);
	showTickets(o.tickets, files, t => t.error ? "problem" : t.shared ? "" : "warning");
}

// describeCache says how well a proxy's cache of keys works.
function describeCache(cache) {
	const reads = Object.values(cache.misses).reduce((sum, n) => sum + n, cache.hits);
	const share = reads ? Math.floor(100 * cache.hits / reads) : 0;
	return `Its cache has answered ${share}% of ${exact(reads)} reads in cached databases.`;
}

function showCluster(o) {
	update(byId("source"), "as seen by " + o.node);
	update(byId("protocols-node"), " on " + o.node);
	const known = o.members.filter(m => !m.error);
	const common = (name, key) =>
		known[0]?.[key] && known.every(m => m[key] === known[0][key]) ? `, ${name} ${known[0][key]}` : "";
	const leader = o.members.some(m => m.state === "memory") ? "The data is in memory only" :
		o.leader ? `${o.leader} is the leader, term ${o.term}` : `There is no leader, term ${o.term}`;
	update(byId("leader"), leader, common("cluster", "cluster_id"), common("level", "level"),
		common("version", "version"), ".");
	const byName = [...o.members].sort((a, b) => a.name < b.name ? -1 : 1);
	draw(byId("nodes"), byName, members, m => worstSeverity(o.problems.filter(p => p.node === m.name)));
	draw(byId("details"), byName, details);
	byId("messages-note").hidden = false;
	byId("details-section").hidden = false;
	byId("databases-section").hidden = !o.databases;
	const uptime = o.members.find(m => m.name === o.node)?.uptime_seconds ?? 0;
	update(byId("databases-since"),
		`Evictions and refused writes are counted since ${o.node} started, ${span(1000 * uptime)} ago.`);
	const rows = (o.databases ?? []).map(d => ({...d, policy: policyOf(d, o.usage)}));
	draw(byId("databases"), [...memoryRefusalRows(o.memory_refusals), ...rows], databases);
	showSlowest(o.slowest);
}

async function fetchJSON(path) {
	const r = await fetch(path, {signal: AbortSignal.timeout(requestTimeout), cache: "no-store"});
	const body = await r.json();
	if (!r.ok) throw new Error(body.error);
	return body;
}

// failoverDelay is how long this node may be unresponsive, in milliseconds, before the browser switches to the page of
// another member.
const failoverDelay = 1500;

/** @param {URL} url */
const isLoopback = url => /^(localhost|127\.[\d.]+|\[::1\])$/.test(url.hostname);

/**
 * isTunneled reports whether the page seems to come through a tunnel or a forwarded port. The browser then probably
 * cannot reach the addresses of the other members. Host names are not compared, because a machine may have several.
 * @param {string} opened the URL in the browser
 * @param {string | undefined} advertised the URL that the node gives for its page, if any
 */
function isTunneled(opened, advertised) {
	if (!advertised) return isLoopback(new URL(opened));
	const here = new URL(opened), there = new URL(advertised);
	return here.port !== there.port || isLoopback(here) && !isLoopback(there);
}

/**
 * pagesToSwitchTo maps the names of the other members in the overview o to the URLs of their pages. It includes the
 * members that are down, because they may return first. known is the previous result, which has the URLs that this node
 * has forgotten in a restart.
 * @type {(o: {node?: string, members?: {name: string, page?: string, error?: string}[]}, known: Map<string, string>) =>
 *     Map<string, string>}
 */
function pagesToSwitchTo(o, known) {
	const pageOf = m => m.page ?? (m.error && known.get(m.name));
	const pages = new Map((o.members ?? []).map(m => [m.name, pageOf(m)]).filter(([, page]) => /^https?:/.test(page)));
	if (isTunneled(location.href, pages.get(o.node))) return new Map();
	pages.delete(o.node);
	return pages;
}

/**
 * probe resolves to page, a URL, if a node serves its page there, and rejects otherwise. It loads an image, because a
 * script cannot tell another origin's success from its errors with fetch.
 * @type {(page: string) => Promise<string>}
 */
function probe(page) {
	return new Promise((resolve, reject) => {
		const image = new Image();
		image.onload = () => resolve(page);
		image.onerror = reject;
		setTimeout(reject, requestTimeout);
		image.src = new URL("alive.svg?" + Date.now(), page); // The query defeats the browser's cache.
	});
}

// otherPages holds the result of pagesToSwitchTo at the last successful poll. failingSince is the time of the first
// failed poll since then, or 0.
let otherPages = new Map(), lastResponse = Date.now(), failingSince = 0;

// switchPage goes to the first other page that responds, unless this node has responded meanwhile.
async function switchPage() {
	try {
		const page = await Promise.any([...otherPages.values()].map(probe));
		if (failingSince) location.replace(page);
	} catch { /* No node responds. The next failed poll tries again. */ }
}

/** @param {Error} error why the last poll has failed */
function showStale(error) {
	document.body.classList.add("stale");
	const why = error instanceof TypeError || error.name === "TimeoutError" ? "" : ` (${error.message})`;
	const silence = `No response from this ${isProxy() ? "proxy" : "node"} since ${clock(lastResponse)}${why}.`;
	headline(silence + " The data below is out of date." +
		(otherPages.size ? " Looking for another node that responds." : ""), "problem");
	showProblems([{text: silence}, ...lastProblems]);
}

// pollOverview also runs in a hidden tab, whose title still shows the mark.
async function pollOverview() {
	try {
		const o = await fetchJSON("v1/overview");
		otherPages = pagesToSwitchTo(o, otherPages);
		show(o);
		lastResponse = Date.now();
		failingSince = 0;
	} catch (error) {
		showStale(error);
		failingSince ||= Date.now();
		if (Date.now() - failingSince >= failoverDelay) switchPage();
	}
	setTimeout(pollOverview, overviewInterval);
}

const sum = values => values.reduce((a, b) => a + b, 0);
const highest = values => Math.max(...values), lowest = values => Math.min(...values);

// roundDecimal and roundBinary round the top of a scale up, so that the top and its half are both round numbers.
function roundDecimal(v) {
	const power = 10 ** Math.floor(Math.log10(v));
	return power * ([1, 2, 3, 4, 6, 8].find(factor => factor * power >= v) ?? 10);
}
const roundBinary = v => 2 ** Math.ceil(Math.log2(v));

// Each chart is [title, series name, formatter, function that combines the nodes' values into one for the cluster,
// function that returns the top of the scale for the highest value].
const nodePlots = () => [
	[requestNoun() + " per second", "requests_per_second", count, sum, roundDecimal],
	["Failures per second", "failures_per_second", count, sum, roundDecimal],
	["Latency, p99", "p99_seconds", time, highest, roundDecimal],
	["Log fsync", "log_sync_seconds", time, highest, roundDecimal],
	["CPU busy", "machine_busy", percent, highest, () => 1],
	["Memory", "memory_bytes", bytes, highest, roundBinary],
	["Disk free", "disk_bytes_free", bytes, lowest, roundBinary],
];
const combinedNames = new Map([[sum, "total "], [highest, "highest "], [lowest, "lowest "]]);

// Each chart of the whole store is [title, lines]. Each line is [label, series name, CSS class].
const storePlots = [
	["Keys", [["keys", "keys", ""], ["TLS sessions", "tls_sessions", "c3"]]],
	["Evictions and refusals per second",
		[["evicted", "evictions_per_second", "warning"], ["refused writes", "refused_writes_per_second", "problem"]]],
];

const minChartSpan = 300; // the shortest time range of a chart, in seconds
const colors = 7; // the number of color classes in page.css
const color = i => "c" + i % colors;

// runs splits the series values at its null gaps, and returns the coordinates of each segment. A segment with a single
// point repeats the point, because a polyline needs two points to be visible.
function runs(values, point) {
	const all = [[]];
	values.forEach((v, i) => v === null ? all.push([]) : all.at(-1).push(point(v, i)));
	return all.filter(run => run.length).map(run => run.length > 1 ? run : [run[0], run[0]]);
}

function makeSVG(name, attributes, text = "") {
	const e = document.createElementNS("http://www.w3.org/2000/svg", name);
	e.textContent = text;
	for (const [k, v] of Object.entries(attributes)) e.setAttribute(k, v);
	return e;
}

// scale returns the horizontal grid lines and their labels for values from 0 to top. unit formats a value.
function scale(top, unit) {
	return [0, 0.5, 1].flatMap(part => {
		const y = 100 * (1 - part) + "%";
		return [makeSVG("line", {x1: 0, x2: "100%", y1: y, y2: y}),
			makeSVG("text", {x: -6, y, dy: ".35em", "text-anchor": "end"}, part ? unit(part * top) : "0")];
	});
}

// timeAxis returns the vertical grid lines and their labels for the given number of seconds up to now. The lines are at
// round times of the browser's clock.
function timeAxis(seconds) {
	const maxLines = 4, now = Date.now() / 1000, parts = [];
	const interval = 60 * ([2, 5, 10].find(minutes => 60 * minutes * maxLines >= seconds) ?? 15);
	for (let at = now - now % interval; at >= now - seconds; at -= interval) {
		const x = 100 * (1 - (now - at) / seconds) + "%";
		const label = new Date(1000 * at).toLocaleTimeString([], {timeStyle: "short", hourCycle: "h23"});
		parts.push(makeSVG("line", {x1: x, x2: x, y1: 0, y2: "100%"}),
			makeSVG("text", {x, y: "100%", dy: "1.4em", "text-anchor": "middle"}, label));
	}
	return parts;
}

/** @typedef {(number | null)[]} Series */

/**
 * drawChart returns an image of lines with both axes, for values from 0 to top.
 * @type {(lines: {values: Series, className: string}[], top: number, unit: (v: number) => string, steps: number,
 *     stepSeconds: number) => SVGElement}
 */
function drawChart(lines, top, unit, steps, stepSeconds) {
	// The inner SVG element stretches the lines to the chart's size. The labels stay outside, so that they keep theirs.
	const height = 100;
	const inner = makeSVG("svg", {viewBox: `0 0 ${steps - 1} ${height}`, preserveAspectRatio: "none"});
	for (const {values, className} of lines) {
		const point = (v, i) => `${steps - values.length + i},${height - height * v / top}`;
		for (const run of runs(values, point)) {
			inner.append(makeSVG("polyline", {class: className, points: run.join(" ")}));
		}
	}
	const chart = makeSVG("svg", {role: "img"});
	chart.append(...scale(top, unit), ...timeAxis((steps - 1) * stepSeconds), inner);
	return chart;
}

// plot returns a chart with one line per node and the newest values on the right. steps is its width in samples, and
// stepSeconds is the time between two samples.
function plot([name, key, unit, combine, roundUp], nodes, steps, stepSeconds) {
	const series = nodes.map(node => node.series[key] ?? []);
	const maxValue = highest([0, ...series.map(values => highest(values))]);
	const latest = series.map(values => values.at(-1) ?? null).filter(v => v !== null);
	const value = latest.length ? unit(combine(latest)) : "";
	const now = value ? (nodes.length > 1 ? combinedNames.get(combine) : "") + value : "–";
	const peak = "peak " + (nodes.length > 1 ? "per node " : "") + (unit(maxValue) || "–");
	const figure = make("figure"), caption = make("figcaption", name);
	caption.append(make("b", now));
	const lines = series.map((values, node) => ({values, className: color(node)}));
	const chart = drawChart(lines, roundUp(maxValue || 1), unit, steps, stepSeconds);
	chart.setAttribute("aria-label", `${name}: now ${now}, ${peak}`);
	figure.append(caption, chart, make("span", peak, {class: "unit"}));
	return figure;
}

/**
 * plotStore is like plot, but for an element of storePlots. The chart has its own legend, with the newest values.
 * @type {(chart: [string, string[][]], store: Record<string, Series>, steps: number, stepSeconds: number) => Element}
 */
function plotStore([name, parts], store, steps, stepSeconds) {
	const lines = parts.map(([label, key, className]) => ({label, values: store[key], className}));
	const maxValue = highest([0, ...lines.flatMap(line => line.values)]);
	const chart = drawChart(lines, roundDecimal(maxValue || 1), count, steps, stepSeconds);
	chart.setAttribute("aria-label", `${name}: peak ${count(maxValue)}`);
	const figure = make("figure");
	figure.append(make("figcaption", name), chart);
	for (const {label, values, className} of lines) {
		figure.append(make("span", `${label} ${count(values.at(-1))}`, {class: "series " + className}));
	}
	return figure;
}

// proxyHistory converts a proxy's history from /v1/figures to the format of /v1/history.
const proxyHistory = series =>
	({step_seconds: series.step_seconds, samples: series.memory_bytes.length, nodes: [{name: "this proxy", series}]});

async function pollCharts() {
	let next = overviewInterval;
	try {
		const f = await fetchJSON("v1/figures");
		byId("protocols-section").hidden = !f.protocols?.length;
		draw(byId("protocols"), f.protocols ?? [], [["Protocol", p => p.protocol], ...requestColumns(requestNoun())]);
		const h = isProxy() ? proxyHistory(f.history) : await fetchJSON("v1/history");
		const steps = Math.max(minChartSpan / h.step_seconds, h.samples);
		const onlyOfNodes = ["log_sync_seconds", "disk_bytes_free"];
		const charts = nodePlots().filter(([, key]) => !isProxy() || !onlyOfNodes.includes(key));
		const storeCharts = h.store ? storePlots.map(chart => plotStore(chart, h.store, steps, h.step_seconds)) : [];
		update(byId("plots"), ...storeCharts, ...charts.map(chart => plot(chart, h.nodes, steps, h.step_seconds)));
		update(byId("legend"), ...h.samples ? h.nodes.map((n, i) => make("span", n.name, {class: color(i)})) :
			["The first values appear after a few seconds."]);
		const minutes = steps * h.step_seconds / 60;
		update(byId("charts-title"), minutes >= 60 ? "The last hour" : `The last ${Math.round(minutes)} minutes`);
		if (h.samples) next = historyInterval;
	} catch { /* pollOverview reports connection errors */ }
	setTimeout(pollCharts, next);
}

async function pollTickets() {
	try {
		if (!isProxy()) showTickets(await fetchJSON("v1/tickets"), sets, t => failures(t).length ? "problem" : "");
	} catch { /* a server without a cluster has no ticket keys */ }
	setTimeout(pollTickets, ticketsInterval);
}

pollOverview().then(() => Promise.all([pollCharts(), pollTickets()]));
