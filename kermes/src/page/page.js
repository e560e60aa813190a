// The page of a cluster: asks for /api/status every few seconds and shows it. Text from the cluster is
// only ever set as text, never as HTML.
"use strict";

const EVERY_MS = 5000;
const PATIENCE_MS = 8000;
const $ = (id) => document.getElementById(id);

// Numbers as people read them.

const scaled = (value, base, units) => {
  let unit = 0;
  while (value >= base && unit + 1 < units.length) {
    value /= base;
    unit += 1;
  }
  const digits = unit === 0 || value >= 100 ? 0 : value >= 10 ? 1 : 2;
  return `${Number(value.toFixed(digits))}${units[unit]}`;
};
const count = (value) => scaled(value, 1000, ["", "k", "M", "G", "T"]);
const bytes = (value) => scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB", " EiB"]);
const rate = (value) => `${bytes(value)}/s`;
const micros = (us) => (us < 1000 ? `${Math.round(us)} µs` : us < 1e6 ? `${Number((us / 1000).toPrecision(3))} ms` : `${Number((us / 1e6).toPrecision(3))} s`);
const percent = (ratio) => (ratio > 0 && ratio < 0.001 ? "<0.1%" : `${Number((100 * ratio).toFixed(ratio < 0.1 ? 1 : 0))}%`);
// 1 712 345, with spaces that are narrow and do not break.
const whole = (n) => String(n).replace(/\B(?=(\d{3})+$)/g, "\u202f");
const plural = (n, one, many = `${one}s`) => `${whole(n)} ${n === 1 ? one : many}`;
const span = (seconds) => {
  const units = [[365 * 86400, "year"], [86400, "day"], [3600, "hour"], [60, "minute"]];
  const [length, name] = units.find(([unit]) => seconds >= 2 * unit) ?? units.at(-1);
  return plural(Math.max(1, Math.round(seconds / length)), name);
};
const clock = (seconds) => new Date(1000 * seconds).toLocaleTimeString([], { hour: "2-digit", minute: "2-digit" });

// Elements. What is there stays and changes, so that a selection, the focus and opened details do too.

const text = (node, value) => {
  if (node.textContent !== value) node.textContent = value;
};
const make = (tag, name = "", ...children) => {
  const node = document.createElement(tag);
  if (name) node.className = name;
  node.append(...children);
  return node;
};
const svg = (tag, attributes) => {
  const node = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) node.setAttribute(name, value);
  return node;
};

// What stands between backquotes is to be typed.
const prose = (node, value) => {
  if (node.textContent === value.replaceAll("`", "")) return;
  node.replaceChildren(...value.split("`").map((part, index) => (index % 2 ? make("code", "", part) : part)));
};

// One child of `parent` for each item, in their order; `key` tells which is which.
const sync = (parent, items, key, create, update) => {
  const before = new Map([...parent.children].map((node) => [node.dataset.key, node]));
  items.forEach((item, index) => {
    const name = String(key(item, index));
    let node = before.get(name);
    before.delete(name);
    if (!node) {
      node = create(item);
      node.dataset.key = name;
    }
    if (parent.children[index] !== node) parent.insertBefore(node, parent.children[index] || null);
    update(node, item);
  });
  before.forEach((node) => node.remove());
};

// Parts of a bar: share from 0 to 1, and a class.
const bar = (node, parts) =>
  sync(node, parts, (_, index) => index, () => make("i"), (part, [share, name]) => {
    part.className = name;
    part.style.width = `${100 * Math.min(1, share)}%`;
  });

// Graphs.

const WIDTH = 600;
const HEIGHT = 120;

// The next of 1, 2, 5, 10, 20 ... times a power of the base.
const ceiling = (value, base) => {
  let unit = 1;
  while (value / unit >= base) unit *= base;
  const steps = base === 1024 ? [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024] : [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000];
  return unit * steps.find((step) => step * unit >= value);
};

class Graph {
  // `series`: for each line its class, its name, and the list of `history` that it shows.
  constructor(node, title, series, format, base) {
    Object.assign(this, { title, series, format, base, at: null });
    this.values = series.map(([name, label]) => {
      const value = make("dd");
      return [make("div", name, make("dt", "", label), value), value];
    });
    this.svg = svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" });
    for (const y of [0, HEIGHT / 2, HEIGHT]) this.svg.append(svg("line", { x1: 0, x2: WIDTH, y1: y, y2: y }));
    this.areas = series.map(([name]) => svg("path", { class: `area ${name}` }));
    this.lines = series.map(([name]) => svg("path", { class: name }));
    this.cursor = svg("line", { class: "cursor", y1: 0, y2: HEIGHT, visibility: "hidden" });
    this.svg.append(...this.areas, ...this.lines, this.cursor);
    this.scale = make("span", "scale");
    this.plot = make("div", "plot", this.svg, this.scale);
    this.plot.setAttribute("role", "img");
    this.plot.tabIndex = 0;
    this.first = make("span");
    this.last = make("span");
    node.append(make("dl", "now", ...this.values.map(([group]) => group)), this.plot, make("div", "times", this.first, this.last));
    this.plot.addEventListener("pointermove", (event) => {
      const box = this.plot.getBoundingClientRect();
      this.look(Math.round(((event.clientX - box.left) / box.width) * (this.length - 1)));
    });
    for (const end of ["pointerleave", "pointercancel", "blur"]) this.plot.addEventListener(end, () => this.look(null));
    this.plot.addEventListener("keydown", (event) => {
      const step = { ArrowLeft: -1, ArrowRight: 1, PageUp: -12, PageDown: 12 }[event.key];
      if (!step) return;
      event.preventDefault();
      this.look((this.at ?? this.length - 1) + step);
    });
  }

  get length() {
    return this.history ? this.history.time.length : 0;
  }

  // Shows the values of one moment; `null`: of now.
  look(at) {
    this.at = at === null || this.length === 0 ? null : Math.max(0, Math.min(this.length - 1, at));
    this.label();
  }

  label() {
    const at = this.at ?? this.length - 1;
    this.series.forEach(([, , list], index) => {
      const value = this.length ? this.history[list][at] : null;
      text(this.values[index][1], value === null ? "–" : this.format(value));
    });
    const x = (at / Math.max(1, this.length - 1)) * WIDTH;
    this.cursor.setAttribute("x1", x);
    this.cursor.setAttribute("x2", x);
    this.cursor.setAttribute("visibility", this.at === null ? "hidden" : "visible");
    text(this.last, this.at === null ? "now" : `at ${clock(this.history.time[at])}`);
  }

  draw(history) {
    this.history = history;
    const lists = this.series.map(([, , list]) => history[list]);
    const most = Math.max(0, ...lists.flat().filter((value) => value !== null));
    // With room for the scale above the lines.
    const top = ceiling(1.1 * most || 1, this.base);
    const x = (index) => ((index / Math.max(1, this.length - 1)) * WIDTH).toFixed(1);
    const y = (value) => (HEIGHT - (value / top) * HEIGHT).toFixed(1);
    lists.forEach((list, index) => {
      // Where nothing was measured there is a gap.
      const runs = [];
      list.forEach((value, at) => {
        if (value === null) return;
        if (at === 0 || list[at - 1] === null) runs.push([]);
        runs.at(-1).push(at);
      });
      const line = (run) => run.map((at) => `${x(at)} ${y(list[at])}`).join("L");
      this.lines[index].setAttribute("d", runs.map((run) => `M${line(run)}${run.length === 1 ? "h.1" : ""}`).join(""));
      this.areas[index].setAttribute("d", runs.map((run) => `M${x(run[0])} ${HEIGHT}L${line(run)}L${x(run.at(-1))} ${HEIGHT}Z`).join(""));
    });
    text(this.scale, most ? this.format(top) : "");
    text(this.first, this.length > 1 ? clock(history.time[0]) : "");
    this.label();
    const minutes = Math.round((this.length * history.seconds) / 60);
    const words = lists.map((list, index) => {
      const known = list.filter((value) => value !== null);
      const now = list.at(-1) ?? null;
      const name = this.series[index][1];
      if (known.length === 0) return `${name}: none`;
      return `${name}: ${now === null ? "none" : this.format(now)} now, at most ${this.format(Math.max(...known))}`;
    });
    this.plot.setAttribute("aria-label", `${this.title} of the last ${plural(minutes, "minute")}. ${words.join(". ")}.`);
  }
}

const graphs = [
  new Graph($("ops"), "Operations per second", [["read", "Reads", "reads_per_second"], ["write", "Writes", "writes_per_second"]], count, 1000),
  new Graph($("bytes"), "Throughput", [["read", "Read", "read_bytes_per_second"], ["write", "Written", "write_bytes_per_second"]], rate, 1024),
  new Graph($("latency"), "Latency", [["read", "Reads", "read_us"], ["write", "Writes", "write_us"]], micros, 1000),
];

// Sections.

const headline = ({ health, complete }) => {
  const failing = health.checks.filter((check) => !check.muted).length;
  if (!complete && health.status === "HEALTH_OK") return "Waiting for OSDs to report";
  if (health.status === "HEALTH_OK") return "All is well";
  if (health.status === "HEALTH_ERR") return "Something is broken";
  return failing === 1 ? "One thing needs attention" : `${failing} things need attention`;
};

const showHealth = (now) => {
  const { health, osds, pgs, recovery } = now;
  $("health").className = `health ${health.status}`;
  text($("headline"), headline(now));
  const clean = pgs.states.filter(({ state }) => state.split("+").includes("clean")).reduce((sum, { count: n }) => sum + n, 0);
  const facts = [
    `${osds.up} of ${plural(osds.count, "OSD")} up`,
    pgs.count === 0 ? "no pools yet" : clean === pgs.count ? `all ${plural(pgs.count, "placement group")} clean` : `${clean} of ${plural(pgs.count, "placement group")} clean`,
    `${bytes(pgs.stored_bytes)} in ${plural(pgs.objects, "object")}`,
  ];
  text($("facts"), facts.join(" · "));
  const copying = recovery.progress !== null || recovery.bytes_per_second > 0;
  $("recovery").hidden = !copying;
  const done = recovery.progress === null ? "" : `, ${percent(recovery.progress)} done`;
  text($("recovery"), copying ? `Recovery and backfill: ${rate(recovery.bytes_per_second)}${done}` : "");
  const create = () => {
    const more = make("details", "", make("summary"), make("ul"));
    return make("li", "", make("b"), make("p"), more);
  };
  sync($("checks"), health.checks, (check) => check.code, create, (node, check) => {
    const [summary, meaning, more] = node.children;
    node.className = `${check.severity}${check.muted ? " muted" : ""}`;
    text(summary, check.muted ? `${check.summary} (muted)` : check.summary);
    prose(meaning, check.meaning);
    more.hidden = check.details === 0;
    text(more.children[0], plural(check.details, "line of detail", "lines of detail"));
    const left = check.details - check.detail.length;
    const lines = left > 0 ? [...check.detail, `and ${left} more: ceph health detail`] : check.detail;
    sync(more.children[1], lines, (_, index) => index, () => make("li"), text);
  });
};

const forecast = ({ growth_bytes_per_second: growth = null, full_in_seconds: left = null }) => {
  if (growth === null) return "The rate of growth is not known yet.";
  if (left === null) return "The used space is not growing.";
  if (left === 0) return "An OSD is full.";
  const when = left > 10 * 365 * 86400 ? "more than 10 years" : `about ${span(left)}`;
  return `At the present rate of ${bytes(3600 * growth)} an hour, the cluster is full in ${when}.`;
};

const showCapacity = ({ capacity }) => {
  const { total_bytes: total, used_bytes: used, nearfull_ratio: near, full_ratio: full } = capacity;
  const share = total ? used / total : 0;
  const level = share >= full ? "full" : share >= near ? "near" : "";
  sync($("used"), [`${bytes(used)} `, `of ${bytes(total)} used`], (_, index) => index, (part) => make(part.startsWith("of") ? "small" : "span"), text);
  bar($("capacity"), [[share, level]]);
  $("capacity").setAttribute("aria-label", `${percent(share)} of the space is used`);
  text($("capacity-note"), `${percent(share)} used. An OSD is nearfull at ${percent(near)} and stops accepting writes at ${percent(full)}.`);
  text($("forecast"), forecast(capacity));
};

// What a state means for those who look for trouble.
const tone = (state) => {
  const words = state.split("+");
  const has = (...names) => names.some((name) => words.includes(name));
  if (has("down", "incomplete", "stale", "inconsistent", "recovery_unfound", "backfill_unfound", "unknown")) return "bad";
  if (!has("active") || has("undersized", "backfill_toofull", "recovery_toofull")) return "warn";
  return has("clean") ? "good" : "busy";
};

const showPgs = ({ pgs }) => {
  const [first] = pgs.states;
  text($("pgs"), pgs.states.length === 1 ? `${whole(pgs.count)} ${first.state.replaceAll("+", " and ")}` : whole(pgs.count));
  bar($("pg-bar"), pgs.states.map(({ state, count: n }) => [n / pgs.count, tone(state)]));
  const words = pgs.states.map(({ state, count: n }) => `${n} ${state}`);
  $("pg-bar").setAttribute("aria-label", words.join(", ") || "no placement groups");
  const notes = [
    ["degraded", "object replicas are degraded"],
    ["misplaced", "object replicas are misplaced"],
    ["unfound", "objects are unfound"],
  ];
  const lines = pgs.states.length > 1 ? pgs.states.map(({ state, count: n }) => [tone(state), `${n} ${state}`]) : [];
  for (const [name, what] of notes) {
    if (pgs[name] > 0) lines.push([name === "unfound" ? "bad" : "warn", `${count(pgs[name])} of ${count(name === "unfound" ? pgs.objects : pgs.copies)} ${what}`]);
  }
  sync($("pg-states"), lines, (_, index) => index, () => make("li"), (node, [name, line]) => {
    node.className = name;
    text(node, line);
  });
};

const showSlow = ({ osds }) => {
  const slow = osds.tree.filter((node) => node.slow_ops > 0).sort((a, b) => b.slow_op_oldest_seconds - a.slow_op_oldest_seconds);
  const sum = slow.reduce((n, osd) => n + osd.slow_ops, 0);
  text($("slow"), sum === 0 ? "None" : String(sum));
  sync($("slow-list"), slow.slice(0, 8), (osd) => osd.name, () => make("li", "warn"), (node, osd) => {
    text(node, `${osd.name}: ${osd.slow_ops}, the oldest for ${plural(osd.slow_op_oldest_seconds, "second")}`);
  });
  const where = slow.length ? `\`ceph tell ${slow[0].name} dump_historic_slow_ops\` shows where the time went.` : "No request is waiting longer than the slow-operation threshold.";
  prose($("slow-note"), where);
};

const share = () => make("td", "", make("div", "share", make("div", "bar"), make("span")));
const showShare = (cell, ratio, { nearfull_ratio: near, full_ratio: full }) => {
  const [line, words] = cell.firstChild.children;
  bar(line, [[ratio, ratio >= full ? "full" : ratio >= near ? "near" : ""]]);
  text(words, percent(ratio));
};
const numbers = (...wide) => wide.map((is) => make("td", is ? "number wide" : "number"));

const state = (osd) => {
  if (!osd.up) return ["down", osd.in ? "down" : "down, out"];
  return osd.in ? ["up", "up"] : ["out", "up, out"];
};

const showTree = ({ osds, capacity }) => {
  const isOsd = (node) => node.id !== undefined;
  const create = (node) => {
    const name = make("th");
    name.scope = "row";
    if (isOsd(node)) return make("tr", "", name, make("td"), share(), ...numbers(true, true, true, true, false));
    name.colSpan = 8;
    name.append(make("span"), make("b"));
    return make("tr", "bucket", name);
  };
  sync($("tree"), osds.tree, (node) => node.name, create, (row, node) => {
    const [name, status, used, ...cells] = row.children;
    name.style.setProperty("--depth", node.depth);
    if (!isOsd(node)) {
      text(name.children[0], `${node.type} `);
      text(name.children[1], node.name);
      return;
    }
    text(name, node.name);
    [status.className] = state(node);
    text(status, state(node)[1]);
    showShare(used, node.total_bytes ? node.used_bytes / node.total_bytes : 0, capacity);
    const values = [
      `${bytes(node.total_bytes)}${node.class ? ` ${node.class}` : ""}`,
      String(node.pgs),
      count(node.reads_per_second),
      count(node.writes_per_second),
      node.commit_us ? micros(node.commit_us) : "–",
    ];
    values.forEach((value, index) => text(cells[index], value));
  });
};

const redundancy = ({ erasure, copies }) => (erasure ? `erasure ${erasure.k}+${erasure.m}` : plural(copies, "replica"));

const showPools = ({ pools, capacity }) => {
  const create = () => {
    const row = make("tr", "", make("th"), share(), ...numbers(false, true, true, true, true));
    row.firstChild.scope = "row";
    return row;
  };
  sync($("pools"), pools, (pool) => pool.id, create, (row, pool) => {
    const [name, used, ...cells] = row.children;
    text(name, pool.name);
    name.title = (pool.applications || []).join(", ");
    showShare(used, pool.used_ratio, capacity);
    const values = [bytes(pool.stored_bytes), count(pool.objects), redundancy(pool), count(pool.reads_per_second), count(pool.writes_per_second)];
    values.forEach((value, index) => text(cells[index], value));
  });
};

// A table that is shown only while it has rows. `classes`: of the cells after the name.
const showRows = (id, items, classes, values) => {
  $(`${id}-section`).hidden = items.length === 0;
  const create = () => make("tr", "", Object.assign(make("th"), { scope: "row" }), ...classes.map((name) => make("td", name)));
  sync($(id), items, (item) => values(item)[0], create, (row, item) => {
    values(item).forEach((value, index) => text(row.children[index], value));
  });
};

const showFileSystems = ({ file_systems: all = [] }) =>
  showRows("file-systems", all, ["words", "words wide", "number wide", "number"], (fs) => [
    fs.name,
    fs.active.join(", ") || "none",
    fs.pools.join(", "),
    whole(fs.standby),
    whole(fs.clients ?? "–"),
  ]);

const showGateways = ({ gateways = [] }) =>
  showRows("gateways", gateways, ["words wide", "words"], (gateway) => [gateway.name, gateway.host ?? "", gateway.endpoint ?? ""]);

const showNvmeof = ({ nvmeof_gateways: gateways = [] }) =>
  showRows("nvmeof", gateways, ["words wide", "words", "number", "number wide"], (gateway) => [
    gateway.name,
    gateway.hostname ?? "",
    gateway.state,
    whole(gateway.hosts ?? "–"),
    whole(gateway.controllers ?? "–"),
  ]);

const imagePath = (image) => [image.pool, image.namespace, image.name].filter(Boolean).join("/");

const showImages = ({ images = [] }) => {
  showRows("images", images, ["number", "number", "number wide", "number wide", "number wide"], (image) => [
    imagePath(image),
    count(image.reads_per_second),
    count(image.writes_per_second),
    rate(image.read_bytes_per_second + image.write_bytes_per_second),
    ...[image.read_us, image.write_us].map((us) => (us ? micros(us) : "")),
  ]);
};

const showLargest = ({ largest_images: images = [] }) =>
  showRows("largest", images, ["number", "number", "number wide"], (image) => [
    imagePath(image),
    bytes(image.used_bytes),
    bytes(image.provisioned_bytes),
    image.provisioned_bytes ? percent(image.used_bytes / image.provisioned_bytes) : "",
  ]);

const showTenants = ({ tenants = [] }) => {
  showRows("tenants", tenants, ["number", "number wide", "number", "number wide", "number wide"], (tenant) => [
    [tenant.pool, tenant.namespace, tenant.image].filter(Boolean).join("/") + (tenant.image ? "" : " (objects)"),
    count(tenant.reads_per_second + tenant.writes_per_second),
    rate(tenant.read_bytes_per_second + tenant.write_bytes_per_second),
    ...[tenant.latency_us, tenant.share_wait_us, tenant.limit_wait_us].map((us) => (us ? micros(us) : "")),
  ]);
};

// Asking.

let answered = 0;
let failing = false;

const alarm = (...children) => {
  const node = $("alarm");
  node.hidden = children.length === 0;
  const words = children.map((child) => child.textContent ?? child).join("");
  if (node.textContent !== words) node.replaceChildren(...children);
};

const show = (now) => {
  text($("cluster"), `cluster ${now.fsid}`);
  text($("version"), now.version);
  if (now.leader !== now.monitor) {
    // OSDs report to one monitor.
    const leader = now.monitors.find((monitor) => monitor.name === now.leader);
    const link = make("a", "", `mon.${now.leader}`);
    if (leader?.address) {
      const host = leader.address.includes(":") ? `[${leader.address}]` : leader.address;
      link.href = `${location.protocol}//${host}:${location.port || 80}/`;
    }
    alarm(`mon.${now.monitor} is not the leader. Try `, now.leader ? link : "again in a moment", ".");
    $("main").classList.add("old");
    return;
  }
  alarm();
  $("main").classList.remove("old");
  showHealth(now);
  graphs.forEach((graph) => graph.draw(now.history));
  showCapacity(now);
  showPgs(now);
  showSlow(now);
  showTree(now);
  showPools(now);
  showFileSystems(now);
  showGateways(now);
  showNvmeof(now);
  showImages(now);
  showLargest(now);
  showTenants(now);
  const marks = { HEALTH_OK: "", HEALTH_WARN: "▲ ", HEALTH_ERR: "■ " };
  document.title = `${marks[now.health.status]}${headline(now)} – Kermes`;
};

const freshness = () => {
  if (!answered) return;
  const seconds = Math.round((Date.now() - answered) / 1000);
  text($("fresh"), failing || seconds > 20 ? `${plural(seconds, "second")} old` : "live");
};

const ask = async () => {
  try {
    const response = await fetch("api/status", { signal: AbortSignal.timeout(PATIENCE_MS), cache: "no-store" });
    if (!response.ok) throw new Error(await response.text());
    const now = await response.json();
    answered = Date.now();
    failing = false;
    show(now);
  } catch (error) {
    if (!failing) console.warn(error);
    failing = true;
    const since = answered ? ` This page shows the state at ${new Date(answered).toLocaleTimeString()}.` : "";
    alarm(`The monitor does not respond.${since}`);
    $("main").classList.toggle("old", true);
    document.title = "No reply – Kermes";
  }
  freshness();
};

// A page in the background asks nothing.
const run = async () => {
  if (!document.hidden) await ask();
  setTimeout(run, EVERY_MS);
};
document.addEventListener("visibilitychange", () => {
  if (!document.hidden && Date.now() - answered > EVERY_MS) ask();
});
setInterval(freshness, 1000);
run();
