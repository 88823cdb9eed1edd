// Renders /state.json, and polls it every second while the page is visible. common/metrics/README.md describes the document.
//
// All text from the cluster is inserted as text nodes, so it can never become markup.
"use strict";

const POLL_MS = 1000;
const GIVE_UP_MS = 4000;
const WINDOW_S = 120; // time span that the charts show
const SVG = "http://www.w3.org/2000/svg";

const byId = (id) => document.getElementById(id);

function element(name, className, ...content) {
	const made = document.createElement(name);
	if (className) made.className = className;
	made.append(...content.filter((part) => part !== null));
	return made;
}

// Sets the text only if it differs, because a screen reader announces every assignment.
function setText(target, text) {
	if (target.textContent !== text) target.textContent = text;
}

// Numbers and times ------------------------------------------------------------------------------------

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const digits = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const clock = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit" });
const day = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });
const minute = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit" });

function size(bytes) {
	const units = ["B", "KiB", "MiB", "GiB", "TiB"];
	let unit = 0;
	for (; bytes >= 1024 && unit + 1 < units.length; unit++) bytes /= 1024;
	return `${bytes < 10 && unit > 0 ? bytes.toFixed(1) : whole.format(bytes)} ${units[unit]}`;
}

function duration(seconds) {
	const parts = [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"]];
	const first = Math.max(0, parts.findIndex(([length]) => seconds >= length));
	if (seconds < 1) return "0 s";
	const shown = parts.slice(first, first + 2).map(([length, name], k) => {
		const count = Math.floor(k === 0 ? seconds / length : (seconds % parts[first][0]) / length);
		return k > 0 && count === 0 ? "" : `${count} ${name}`;
	});
	return shown.join(" ").trim();
}

// Formats a time of day, and adds the date unless it is today.
function when(seconds, now) {
	const then = new Date(seconds * 1000);
	const today = day.format(then) === day.format(new Date(now * 1000));
	return today ? clock.format(then) : `${day.format(then)} ${minute.format(then)}`;
}

function list(ids) {
	return `${ids.length > 1 ? "Members" : "Member"} ${ids.join(", ")}`;
}

// Headline and problems ----------------------------------------------------------------------------------

// Merges identical problems of several members, so that each problem is shown once.
function groupProblems(problems) {
	const groups = new Map();
	for (const problem of problems) {
		const key = problem.name + problem.text;
		const group = groups.get(key) || { text: problem.text, members: [], advice: [] };
		group.members.push(problem.member);
		if (!group.advice.includes(problem.advice)) group.advice.push(problem.advice);
		groups.set(key, group);
	}
	return [...groups.values()];
}

// Returns why no working leader is in sight, or null. After a failure, the members still name their leader until an election timeout ends.
// They also name it if only the viewer is cut off, so the last two texts claim no more than that something is unreachable.
function findOutage(state) {
	const reachable = state.members.filter((member) => member.reachable);
	if (reachable.length === 0) return "Cannot ask any member";
	if (state.led_by === null) return "No leader";
	if (state.voters !== null && state.failures_tolerated === null) return "No quorum is reachable";
	return reachable.some((member) => member.id === state.led_by.member) ? null : "No leader is reachable";
}

function nameViewer(state) {
	return state.seen_by === null ? "the bridge" : `member ${state.seen_by}`;
}

function summarize(state, groups) {
	const outage = findOutage(state);
	if (outage !== null) return ["bad", outage];
	if (state.copies_agree === false) return ["bad", "Copies differ"];
	if (groups.length > 0) return ["warn", `Available, with ${groups.length === 1 ? "a problem" : `${groups.length} problems`}`];
	return ["good", "Healthy"];
}

function describeTolerance(state) {
	const count = state.failures_tolerated;
	if (count === null) return "";
	if (state.voters < 3) return `With ${state.voters === 1 ? "one voter" : "two voters"}, the cluster survives no failure. It needs three to survive one.`;
	if (count === 0) return "The cluster survives no further failure: it stops if another voter fails.";
	return `The cluster survives ${count} more ${count === 1 ? "failure" : "failures"}.`;
}

function showHead(state, groups) {
	byId("tolerance").className = state.failures_tolerated === 0 ? "warn" : "";
	setText(byId("tolerance"), describeTolerance(state));
	const [className, verdict] = summarize(state, groups);
	byId("verdict").className = className;
	setText(byId("verdict"), verdict);
	setText(byId("place"), `Cluster ${state.cluster}, seen by ${nameViewer(state)}`);
	document.title = `${className === "good" ? "" : "! "}${state.cluster}: ${verdict}`;
	if (findOutage(state) !== null) {
		const reachable = state.members.filter((member) => member.reachable).length;
		const quorum = state.voters === null ? "" : ` A quorum needs ${Math.floor(state.voters / 2) + 1} of the ${state.voters} voters.`;
		const effect = state.led_by === null ? "Reads and writes wait. " : "";
		setText(byId("leader"), `${effect}Reachable members: ${reachable} of ${state.members.length}.${quorum}`);
		return;
	}
	const since = state.led_by.since;
	const how = since === null ? "" : ` since ${when(since, state.time)}, for ${duration(state.time - since)}`;
	setText(byId("leader"), `Member ${state.led_by.member} leads in term ${state.term}${how}`);
}

function paragraphs(text) {
	return text.split("\n\n").filter((part) => part !== "").map((part) => element("p", "", part.replaceAll("\n", " ")));
}

let shownProblems = "";

function showProblems(groups) {
	const key = JSON.stringify(groups);
	if (key === shownProblems) return;
	shownProblems = key;
	byId("problems").hidden = groups.length === 0;
	byId("problems").replaceChildren(...groups.map((group) => {
		const title = element("h2", "", `${list(group.members)}: ${group.text}`);
		return element("article", "", title, element("div", "advice", ...group.advice.flatMap(paragraphs)));
	}));
}

// Charts -------------------------------------------------------------------------------------------------

// A chart keeps the [time, value] pairs of the last two minutes. An unknown value is null and leaves a gap.
class Chart {
	constructor(name, unit) {
		this.name = name;
		this.unit = unit;
		this.points = [];
		this.now = element("strong", "", "–");
		this.top = element("span", "soft");
		this.area = document.createElementNS(SVG, "path");
		this.area.setAttribute("class", "area");
		this.line = document.createElementNS(SVG, "path");
		this.dots = document.createElementNS(SVG, "path");
		this.dots.setAttribute("class", "dots");
		this.marks = document.createElementNS(SVG, "path");
		this.marks.setAttribute("class", "mark");
		this.svg = document.createElementNS(SVG, "svg");
		this.svg.setAttribute("viewBox", `0 0 ${WINDOW_S} 1`);
		this.svg.setAttribute("preserveAspectRatio", "none");
		this.svg.setAttribute("aria-hidden", "true");
		this.svg.append(this.area, this.marks, this.line, this.dots);
		const value = element("div", "", this.now, ` ${unit}`);
		const figure = element("figure", "", element("figcaption", "soft", name, this.top), value, this.svg);
		figure.setAttribute("aria-label", name);
		byId("charts").append(figure);
	}

	add(time, value) {
		this.points.push([time, value]);
		this.points = this.points.filter(([at]) => at > time - WINDOW_S);
	}

	draw(time, elections) {
		const values = this.points.map(([, value]) => value).filter((value) => value !== null);
		const most = Math.max(...values, 0);
		const last = this.points.length > 0 ? this.points[this.points.length - 1][1] : null;
		const x = (at) => (WINDOW_S - (time - at)).toFixed(1);
		const y = (value) => (1 - (most > 0 ? value / most : 0) * 0.94).toFixed(3);
		const segments = [];
		let before = null;
		for (const [at, value] of this.points) {
			if (value !== null) {
				if (before === null || at - before > 5) segments.push([]);
				segments[segments.length - 1].push([x(at), y(value)]);
			}
			before = value === null ? null : at;
		}
		const lines = segments.map((segment) => segment.map((point) => point.join(",")).join("L"));
		this.line.setAttribute("d", lines.map((line) => `M${line}`).join(""));
		this.dots.setAttribute("d", segments.filter((segment) => segment.length === 1).map(([point]) => `M${point.join(",")}h0`).join(""));
		this.area.setAttribute("d", segments.map((segment, k) => `M${segment[0][0]},1L${lines[k]}L${segment.at(-1)[0]},1Z`).join(""));
		this.marks.setAttribute("d", elections.map((at) => `M${x(at)},0V1`).join(""));
		setText(this.now, last === null ? "–" : digits.format(last < 100 ? last : Math.round(last)));
		setText(this.top, most > 0 ? `max ${digits.format(most)}` : "");
	}
}

let charts = null;
let last = null; // the previously polled state

// Sums a counter's increase over all members since the last poll. A counter that decreased was reset, and is skipped.
function growth(state, name) {
	let sum = 0;
	for (const member of state.members) {
		const before = last.members.find((other) => other.id === member.id);
		if (before === undefined || !(member[name] >= before[name])) continue;
		sum += member[name] - before[name];
	}
	return sum;
}

function rate(count, seconds) {
	return Math.round((10 * Math.max(0, count)) / seconds) / 10;
}

function highest(state, name) {
	return Math.max(0, ...state.members.map((member) => member[name] || 0));
}

// Returns the mean duration since the last poll in milliseconds, or null if nothing was measured.
function mean(state, name) {
	const count = growth(state, name);
	return count > 0 ? growth(state, `${name}_us`) / count / 1000 : null;
}

function showCharts(state) {
	charts ||= [new Chart("Writes", "per second"), new Chart("Reads", "per second"), new Chart("Write latency", "ms"), new Chart("Read latency", "ms")];
	const seconds = last === null ? 0 : state.time - last.time;
	if (seconds > 0 && seconds < 5) {
		const written = highest(state, "commit") - highest(last, "commit");
		const values = [
			rate(written, seconds),
			rate(growth(state, "reads") + growth(state, "stale_reads"), seconds),
			mean(state, "timed_writes"),
			mean(state, "timed_reads"),
		];
		values.forEach((value, k) => charts[k].add(state.time, value));
	}
	const elections = state.events.filter((event) => event.event === "leader" && event.time > state.time - WINDOW_S);
	for (const chart of charts) chart.draw(state.time, elections.map((event) => event.time));
}

// Members ------------------------------------------------------------------------------------------------

function describeLag(member) {
	if (member.snapshot_receiving_bytes > 0) {
		return `copying, ${whole.format((100 * member.snapshot_received_bytes) / member.snapshot_receiving_bytes)} %`;
	}
	return member.lag === undefined || member.lag === null ? "–" : whole.format(member.lag);
}

function roleOf(member, state) {
	if (!member.reachable) return ["bad", "unreachable"];
	if (state.led_by !== null && state.led_by.member === member.id) return ["leads", "leader"];
	return ["", member.role === null ? "connected" : member.role];
}

function showMembers(state) {
	const rows = state.members.map((member) => {
		const [className, role] = roleOf(member, state);
		const hasStatus = member.role !== null;
		const full = hasStatus && member.alarms.includes("disk_full");
		const id = element("th", "", String(member.id));
		id.scope = "row";
		return element("tr", "", id,
			element("td", className, role),
			element("td", "number", member.reachable ? describeLag(member) : "–"),
			element("td", full ? "number bad" : "number", hasStatus ? `${size(member.disk_bytes || 0)}${full ? ", full" : ""}` : "–"),
			element("td", "number", hasStatus ? size(member.rss_bytes) : "–"),
			element("td", "number", hasStatus ? member.version : "–"),
			element("td", "number wide", hasStatus ? duration(member.uptime_seconds) : "–"),
			element("td", "wide soft name", member.client));
	});
	document.querySelector("#members tbody").replaceChildren(...rows);
	const best = state.members.filter((member) => member.role !== null).sort((a, b) => b.applied - a.applied)[0];
	const limit = best !== undefined && best.store_max_bytes > 0 ? ` of ${size(best.store_max_bytes)}` : "";
	setText(byId("data"), best === undefined ? "" : `${whole.format(best.keys)} keys use ${size(best.store_bytes)}${limit} in each member's memory`);
}

// Applications and caches --------------------------------------------------------------------------------

// Makes a row that begins with an application's name.
function namedRow(name, ...cells) {
	const heading = element("th", "name", name);
	heading.scope = "row";
	return element("tr", "", heading, ...cells);
}

function countCell(count, className = "") {
	return element("td", `number ${className}`, count === null ? "–" : whole.format(count));
}

// A narrow screen may break the line before the limit.
function memoryCell(usage, className = "") {
	const limit = usage.max_bytes === null ? [] : [" ", element("span", "", `of ${size(usage.max_bytes)}`)];
	return element("td", `number memory ${className}`, element("span", "", size(usage.bytes)), ...limit);
}

function showRows(id, rows) {
	byId(id).hidden = rows.length === 0;
	byId(id).querySelector("tbody").replaceChildren(...rows);
}

function showApplications(applications) {
	showRows("applications", applications.map((application) => {
		const nearlyFull = application.max_bytes !== null && application.bytes >= 0.9 * application.max_bytes;
		return namedRow(application.name,
			element("td", "wide soft name", application.prefix || "*"),
			countCell(application.keys, "wide"),
			memoryCell(application, nearlyFull ? "bad" : ""),
			countCell(application.connections),
			countCell(application.requests_per_second));
	}));
}

// A full cache is normal, so it gets no colour. Applications that share a prefix also share its cache.
function showCaches(caches, applications) {
	showRows("caches", caches.map((cache) => {
		const owners = applications.filter((application) => application.prefix === cache.prefix);
		const reads = cache.hits + cache.misses;
		return namedRow(owners.map((owner) => owner.name).join(", ") || cache.prefix,
			countCell(cache.keys),
			memoryCell(cache),
			element("td", "number", reads > 0 ? `${whole.format((100 * cache.hits) / reads)} %` : "–"),
			countCell(cache.evictions, "wide"));
	}));
}

// Event history ------------------------------------------------------------------------------------------

// Groups the events that have the same title, which names the member that they concern. Both lists have the newest first.
function foldEvents(events) {
	const groups = new Map();
	for (const event of events) {
		if (!groups.has(event.title)) groups.set(event.title, []);
		groups.get(event.title).push(event);
	}
	return [...groups.values()];
}

function makeEvent(group, now) {
	const [newest] = group;
	const level = Math.min(...group.map((event) => event.level));
	const className = level <= 3 ? "title bad" : level === 4 ? "title warn" : "title";
	const time = element("time", "", when(newest.time, now));
	time.dateTime = new Date(newest.time * 1000).toISOString();
	const repeats = group.length > 1 ? element("span", "soft", ` · ${group.length} times since ${when(group.at(-1).time, now)}`) : null;
	const lines = group.filter((event) => event.text !== "").map((event) => {
		const source = event.member === null ? "A bridge" : `Member ${event.member}`;
		return element("p", "soft", `${group.length > 1 ? `${when(event.time, now)} ` : ""}${source}: ${event.text}`);
	});
	return element("li", "", element("details", "",
		element("summary", "", time, element("span", "", element("span", className, newest.title), repeats)),
		element("div", "", ...lines, ...paragraphs(newest.advice))));
}

// Maps each title to its element. Elements are reused, so that the focus and the selection survive a poll.
let shownEvents = new Map();

function showEvents(state) {
	const shown = new Map();
	for (const group of foldEvents(state.events)) {
		const key = group.map((event) => `${event.member} ${event.number} ${event.text === ""}`).join();
		const before = shownEvents.get(group[0].title);
		const item = before?.key === key ? before.item : makeEvent(group, state.time);
		if (before !== undefined) item.firstChild.open = before.item.firstChild.open;
		shown.set(group[0].title, { key, item });
	}
	shownEvents = shown;
	const items = [...shown.values()].map(({ item }) => item);
	const parent = document.querySelector("#events ol");
	if (items.length !== parent.children.length || items.some((item, k) => item !== parent.children[k])) parent.replaceChildren(...items);
}

// Polling ------------------------------------------------------------------------------------------------

function show(state) {
	const groups = groupProblems(state.problems);
	document.querySelector("main").hidden = false;
	document.querySelector("main").className = "";
	byId("other-views").hidden = true;
	showHead(state, groups);
	showProblems(groups);
	showCharts(state);
	showMembers(state);
	showApplications(state.applications);
	showCaches(state.caches || [], state.applications); // An open page can outlast a rollback to 1.1, which reports no caches.
	showEvents(state);
	setText(byId("version"), `raft-kv ${state.version}`);
	last = state;
}

function showOffline() {
	const since = last === null ? "" : ` from ${nameViewer(last)} since ${clock.format(new Date(last.time * 1000))}`;
	byId("verdict").className = "bad";
	setText(byId("verdict"), `No response${since}`);
	setText(byId("leader"), "The program that serves this page hangs, has stopped, or is unreachable. The cluster itself may be healthy. Retrying.");
	setText(byId("tolerance"), "");
	byId("other-views").hidden = false;
	document.querySelector("main").className = "old";
	document.title = "! raft-kv: no response";
}

// At the root of the monitoring port, "metrics" has only the port's own metrics, and the host's members have pages of their own. Elsewhere
// there is no list of targets.
async function linkToTargets() {
	const response = await fetch("targets");
	if (!response.ok) return;
	byId("metrics").href = "raft-bridge/metrics";
	const members = (await response.json()).filter((target) => target.labels.job === "raft-kv");
	const links = members.map((member) => {
		const unit = member.labels.__metrics_path__.split("/")[1];
		return Object.assign(element("a", "", unit), { href: `./${unit}/` });
	});
	if (links.length > 0) byId("other-views").append("See the view of a member on this host:", ...links.flatMap((link) => [" ", link]));
}

let timer = 0;
let polling = false;

async function poll() {
	clearTimeout(timer);
	if (document.hidden || polling) return;
	polling = true;
	try {
		const response = await fetch("state.json", { signal: AbortSignal.timeout(GIVE_UP_MS) });
		if (!response.ok) throw new Error(response.statusText);
		show(await response.json());
	} catch (error) {
		console.warn(error);
		showOffline();
	}
	polling = false;
	timer = setTimeout(poll, POLL_MS);
}

document.addEventListener("visibilitychange", poll);
poll();
linkToTargets().catch(console.warn);
