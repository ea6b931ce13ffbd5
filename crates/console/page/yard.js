// Stores and joins as a picture: a column for each broker, a road for each join. A new one is drawn from port to store.
import { html, line, State } from './parts.js';
import { Lane, Still } from './map.js';
import { useRef, useState } from './preact.js';

const BOX = { w: 164, h: 46 }, COLUMN = 284, STEP = 94;
export const id = ({ at, kind, name }) => JSON.stringify([at, kind, name]);

/** How many joins lead from one broker to another. */
const crossing = (joins, from, to) => joins.filter(j => JSON.parse(j.from)[0] === from && JSON.parse(j.to)[0] === to).length;

/** The brokers with the most joins, in the order in which most roads lead to the right and few pass behind a store. */
export function mostJoined(brokers, joins) {
  const ends = at => joins.filter(j => [j.from, j.to].some(key => JSON.parse(key)[0] === at)).length;
  const chosen = [...brokers].sort((a, b) => ends(b) - ends(a)).slice(0, 3);
  const orders = chosen.length < 3 ? [chosen, [...chosen].reverse()] : [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]].map(order => order.map(i => chosen[i]));
  const good = order => order.reduce((sum, from, i) => sum + order.reduce((sum, to, k) => sum + crossing(joins, from, to) * (k === i + 1 ? 2 : k > i ? 1 : 0), 0), 0);
  return orders.reduce((best, order) => good(order) > good(best) ? order : best);
}

/** Which stores are shown: those with joins first, then the busiest; and each beside those that it is joined with. */
export function yard(stores, joins, brokers, around) {
  const near = key => !around || JSON.parse(key)[2].toLowerCase().includes(around.toLowerCase());
  const linked = new Set(joins.flatMap(j => [j.from, j.to])), wanted = new Set(joins.filter(j => near(j.from) || near(j.to)).flatMap(j => [j.from, j.to])), rows = {};
  return brokers.map(at => {
    const all = stores.filter(s => s.at === at && (near(id(s)) || wanted.has(id(s)))), shown = all.sort((a, b) => linked.has(id(b)) - linked.has(id(a)) || b.in_rate - a.in_rate || (b.kind === 'channel') - (a.kind === 'channel') || (a.name < b.name ? -1 : 1)).slice(0, 6);
    const level = s => { const known = joins.flatMap(j => j.to === id(s) && j.from in rows ? [rows[j.from]] : j.from === id(s) && j.to in rows ? [rows[j.to]] : []); return known.length ? known.reduce((a, b) => a + b) / known.length : linked.has(id(s)) ? 2.5 : 9 };
    const sorted = shown.map(s => [level(s), s]).sort(([a, s], [b, t]) => a - b || (t.kind === 'channel') - (s.kind === 'channel')).map(([, s]) => s);
    sorted.forEach((s, row) => { rows[id(s)] = row });
    return { at, stores: sorted, isCut: all.length > shown.length };
  }).filter(column => column.stores.length);
}

/** Between the sides of two stores that face each other; on one broker, round to the right side. */
function bow(a, b, local) {
  if (local) return `M${a.x} ${a.y + 8}C${a.x + 66} ${a.y + 20} ${a.x + 66} ${b.y} ${a.x} ${b.y}`;
  const reach = Math.max(50, Math.abs(b.x - a.x) * .5) * (b.x < a.x ? -1 : 1);
  return `M${a.x} ${a.y}C${a.x + reach} ${a.y} ${b.x - reach} ${b.y} ${b.x} ${b.y}`;
}

export function Yard({ columns, joins, draft, chosen, onDraw, onPick }) {
  const svg = useRef(null), [rubber, stretch] = useState(null), spots = {};
  // Every other column stands half a row lower, so that a road to the column behind it finds a gap.
  columns.forEach((column, i) => column.stores.forEach((s, row) => { spots[id(s)] = { x: 30 + i * COLUMN, y: 50 + (row + i % 2 / 2) * STEP, i } }));
  const rows = Math.max(3, ...columns.map((c, i) => c.stores.length + i % 2 / 2)), width = Math.max(792, 14 + columns.length * COLUMN - 74), height = 70 + rows * STEP;
  const out = key => ({ x: spots[key].x + BOX.w, y: spots[key].y + BOX.h / 2 }), into = key => ({ x: spots[key].x, y: spots[key].y + BOX.h / 2 });
  const way = (from, to) => { const local = spots[from].i === spots[to].i; return spots[to].i < spots[from].i ? bow(into(from), { x: out(to).x, y: out(to).y - 13 }) : bow(out(from), local ? out(to) : into(to), local) };
  const at = event => { const p = new DOMPoint(event.clientX, event.clientY).matrixTransform(svg.current.getScreenCTM().inverse()); return { x: p.x, y: p.y } };
  const press = event => {
    const from = event.target.dataset.port;
    if (!from) return;
    event.preventDefault();
    svg.current.setPointerCapture(event.pointerId);
    stretch({ from, end: at(event) });
  };
  const move = event => rubber && stretch({ ...rubber, end: at(event) });
  const release = event => {
    if (!rubber) return;
    stretch(null);
    const to = document.elementFromPoint(event.clientX, event.clientY)?.closest('[data-store]')?.dataset.store;
    if (to && to !== rubber.from) onDraw(rubber.from, to);
  };
  const shown = joins.filter(j => spots[j.from] && spots[j.to]);
  return html`<div class="map"><svg id="yard" ref=${svg} viewBox="0 0 ${width} ${height}" role="group" aria-label="Diagram of stores and joins. The form and the table have the same information." onPointerDown=${press} onPointerMove=${move} onPointerUp=${release}>
    <marker id="tip" markerUnits="userSpaceOnUse" markerWidth="10" markerHeight="16" refX="10" refY="8" orient="auto"><path d="M0 0l10 8-10 8z"/></marker>
    ${columns.map((column, i) => html`<rect class="yard" x=${14 + i * COLUMN} y="12" width="196" height=${height - 42} rx="9"/><text x=${30 + i * COLUMN} y="35" class="small">${column.at}${column.isCut && `: first ${column.stores.length} only`}</text>`)}
    ${shown.map(j => { const d = way(j.from, j.to), still = j.state !== 'running'; return html`<g key=${`${j.at} ${j.name}`} class="join ${still ? 'cutroad' : ''} ${chosen === j ? 'chosen' : ''}" onClick=${() => onPick(j)}><path class="kerb narrow" d=${d}/><path class="bed narrow" d=${d} marker-end="url(#tip)"/>${still ? html`<${Still} d=${d}/>` : html`<${Lane} d=${d} rate=${j.rate}/>`}</g>`; })}
    ${draft.to && spots[draft.from] && spots[draft.to] && html`<path class="drawn" d=${way(draft.from, draft.to)}/>`}
    ${columns.flatMap(column => column.stores.map(s => { const key = id(s), { x, y } = spots[key], name = line(s.name), marked = !chosen && (key === draft.from || key === draft.to); return html`<g class="town store ${marked ? 'marked' : ''}" data-store=${key} transform="translate(${x} ${y})">
      <rect width=${BOX.w} height=${BOX.h} rx="6"/><text class="name" x="13" y="20">${name.length > 19 ? `${name.slice(0, 18)}…` : name}</text><text class="small" x="13" y="36">${s.kind}</text>
      ${s.kind === 'channel' && html`<circle class="port" data-port=${key} cx=${BOX.w} cy=${BOX.h / 2} r="6"><title>Drag to draw a join</title></circle>`}</g>`; }))}
    ${rubber && html`<path class="drawn" d=${bow(out(rubber.from), rubber.end)}/>`}</svg>
    <div class="key"><span><i class="flow"></i>events</span>${shown.some(j => j.state !== 'running') && html`<span><i class="still"></i>waiting</span>`}</div></div>`;
}
