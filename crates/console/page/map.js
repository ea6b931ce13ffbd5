// The network as a map of roads: two lanes each, and what moves on them.
import { age, count, html, line, Mark, Spark, to, tone } from './parts.js';
import { fold } from './fold.js';
import { place, road } from './layout.js';

/** The same road `by` pixels to the right of who drives along it. */
function beside(points, by) {
  const normal = (p, q) => { const d = Math.hypot(q.x - p.x, q.y - p.y) || 1; return { x: -(q.y - p.y) / d, y: (q.x - p.x) / d } };
  return points.map((p, i) => {
    const before = i ? normal(points[i - 1], p) : normal(p, points[1]), after = i < points.length - 1 ? normal(p, points[i + 1]) : before;
    const stretch = by / (1 + before.x * after.x + before.y * after.y);
    return { x: p.x + (before.x + after.x) * stretch, y: p.y + (before.y + after.y) * stretch };
  });
}
const path = points => 'M' + points.map(p => `${p.x.toFixed(1)} ${p.y.toFixed(1)}`).join('L');

/** Messages on a lane: the more a second, the closer they follow each other. */
export function Lane({ d, rate }) {
  if (!rate) return null;
  const rank = Math.log10(Math.max(1, rate)), gap = Math.max(5, 34 - 9 * rank);
  return html`<path class="lane" d=${d} stroke-dasharray="4 ${gap.toFixed(1)}" style=${{ '--step': `${-(4 + gap).toFixed(1)}px`, animationDuration: `${(1.5 - rank * .25).toFixed(2)}s` }}/>`;
}
/** Messages that stand still. */
export const Still = ({ d }) => html`<path class="lane still" d=${d} stroke-dasharray="4 5"/>`;

const length = ([p, q]) => Math.hypot(q.x - p.x, q.y - p.y);
/** The part of a piece of road that no town covers. */
function clear(p, q, fromTown, toTown) {
  const d = length([p, q]) || 1, [ux, uy] = [(q.x - p.x) / d, (q.y - p.y) / d], town = Math.abs(ux) > Math.abs(uy) ? 86 : 30;
  const [start, end] = [fromTown ? town : 0, toTown ? town : 0];
  return [{ x: p.x + ux * start, y: p.y + uy * start }, { x: q.x - ux * end, y: q.y - uy * end }];
}

const since = ms => { const s = Math.floor(ms / 1000); return s < 3600 ? `${Math.floor(s / 60)}:${String(s % 60).padStart(2, '0')}` : age(ms) };

export const roundTrip = ({ round_trip_ms: ms }) => ms == null ? '–' : ms < 1 ? '< 1 ms' : `${count(ms)} ms`;
/** The mark of a broker. One behind a silent broker may be well. */
export const brokerState = b => b.activemq ? 'info' : b.answers ? b.state : b.behind ? 'unknown' : 'bad';

function Link({ link, spots }) {
  const points = road(spots[link.a], spots[link.b]), parts = points.slice(1).map((q, i) => clear(points[i], q, i === 0, i === points.length - 2));
  const [p, q] = parts.sort((one, two) => length(two) - length(one))[0];
  const level = Math.abs(p.x - q.x) > Math.abs(p.y - q.y), x = (p.x + q.x) / 2, y = (p.y + q.y) / 2;
  const forward = level ? (q.x > p.x ? '→' : '←') : (q.y > p.y ? '↓' : '↑'), backward = { '→': '←', '←': '→', '↓': '↑', '↑': '↓' }[forward];
  const unknown = link.state === 'unknown', cut = link.state !== 'running' && !unknown, d = path(points), names = `${link.a} – ${link.b}`;
  const down = `${link.state === 'stopped' ? 'stopped' : 'down'} ${since(Date.now() - link.since)}`;
  const [one, two] = unknown ? ['unknown', ''] : cut ? [down, link.waits ? `${count(link.waits)} waiting` : ''] : [`${forward} ${count(link.there)}`, `${backward} ${count(link.back)}`];
  const trip = link.state === 'running' && link.round_trip_ms != null && `round trip ${roundTrip(link)}`;
  const aside = x + (p.x === q.x ? 17 : 28);
  const tight = cut ? 'badly' : 'small';
  const text = level
    ? html`<text class="small halo" text-anchor="middle" x=${x} y=${y - 14}><tspan class=${tight}>${one}</tspan>${' '}<tspan ...${cut ? { x, dy: 36 } : { dx: 9 }}>${two}</tspan></text>`
    : html`<text class="${tight} halo" x=${aside} y=${y - 3}>${one}</text>${' '}<text class="small halo" x=${aside} y=${y + 13}>${two}</text>`;
  return html`<a class="link ${unknown ? 'unknown' : cut ? 'cutroad' : link.detour ? 'detour' : ''}" href=${to.broker(link.a)} aria-label="Link ${names}: ${one}${two && ` ${two}`}${trip ? `, ${trip}` : ''}">
    <path class="kerb" d=${d}/><path class="bed" d=${d}/>
    ${cut ? link.waits > 0 && html`<${Still} d=${path(beside(points, 3.2))}/>`
      : [html`<${Lane} d=${path(beside(points, 3.2))} rate=${link.there} />`, html`<${Lane} d=${path(beside([...points].reverse(), 3.2))} rate=${link.back} />`]}
    ${text}${trip && html`<text class="small halo" text-anchor=${level ? 'middle' : 'start'} x=${level ? x : aside} y=${y + (level ? 22 : 29)}>${trip}</text>`}</a>`;
}

const short = name => { const text = line(name); return text.length > 13 ? `${text.slice(0, 12)}…` : text };

function Town({ broker: b, at, here }) {
  const state = brokerState(b), tint = state === 'info' || state === 'unknown' ? 'var(--ink2)' : `var(--${state})`;
  const says = b.activemq ? 'ActiveMQ, at least once' : b.behind ? `unknown, behind ${short(b.behind)}` : !b.answers ? 'not responding' : state !== 'info' && b.waits ? `${count(b.waits)} waiting, ${age(b.oldest_ms)}` : `${count(b.in_rate)}/s in, ${count(b.out_rate)}/s out`;
  return html`<a class="town ${here ? 'here' : ''}" href=${to.broker(b.name)}>
    <g transform="translate(${at.x - 82} ${at.y - 28})"><rect width="164" height="56" rx="7"/>
    <${Mark} state=${state} x="11" y="12"/><text class="name" x="29" y="22">${short(b.name)}</text>
    <text class="small" x="11" y="43" style=${{ fill: tint }}>${says}</text>
    ${b.answers && html`<${Spark} samples=${b.stored} width=${44} height=${16} x="110" y="9" tone=${tone(state)}/>`}</g></a>`;
}

function Dot({ broker: b, at, here }) {
  const state = brokerState(b);
  return html`<a class="town ${here ? 'here' : ''}" href=${to.broker(b.name)}>
    <g transform="translate(${at.x} ${at.y})"><${Mark} state=${state} x="-6" y="-6"/><text class="small halo" text-anchor="middle" y="20">${short(b.name)}</text></g></a>`;
}

/** Branches that are folded into one node. It leads to their first hub, whose page lists its links. */
function Branches({ broker: { folded }, at, dots }) {
  const state = folded.faulty ? 'bad' : 'info', title = `${count(folded.count)} ${folded.faulty ? 'more faulty' : 'branches'}`;
  return html`<a class="town folded" href=${to.broker(folded.hubs[0])} aria-label="${title} at ${folded.hubs.join(', ')}">${dots
    ? html`<g transform="translate(${at.x} ${at.y})"><circle r="11" fill="var(--panel)" stroke="var(--edge)"/><${Mark} state=${state} x="-6" y="-6"/><text class="small halo" text-anchor="middle" y="25">${title}</text></g>`
    : html`<g transform="translate(${at.x - 82} ${at.y - 28})"><rect x="4" y="4" width="164" height="56" rx="7"/><rect width="164" height="56" rx="7"/>
      <${Mark} state=${state} x="11" y="12"/><text class="name" x="29" y="22">${title}</text><text class="small" x="11" y="43">${folded.faulty ? 'see the links table' : 'all healthy'}</text></g>`}</a>`;
}

/** The layout of the last network, because it takes some time and rarely changes. */
const known = {};

function layout(whole, shown = []) {
  const network = fold(whole, [whole.name, ...shown]);
  const names = network.brokers.map(b => b.name), key = JSON.stringify([names, network.links.map(l => [l.a, l.b])]);
  if (known.key !== key) Object.assign(known, { key, map: place(names, network.links.map(l => [l.a, l.b])) });
  return { ...known.map, brokers: network.brokers, links: network.links.filter(l => known.map.spots[l.a] && known.map.spots[l.b]) };
}

/** The same map, small, with some ways marked. A way is a list of brokers. */
export function WayMap({ network, ways }) {
  const { width, height, dots, spots, links } = layout(network, ways.flat()), passed = new Set(ways.flat());
  const isTaken = ({ a, b }) => ways.some(way => way.some((name, i) => name === a && (way[i - 1] === b || way[i + 1] === b)));
  return html`<div class="map small-map"><svg viewBox="0 0 ${width} ${height}" aria-hidden="true">
    ${links.map(l => html`<path class=${isTaken(l) ? 'taken' : 'kerb'} d=${path(road(spots[l.a], spots[l.b]))}/>`)}
    ${Object.entries(spots).map(([name, { x, y }]) => html`<g class=${passed.has(name) ? 'on' : ''}><circle cx=${x} cy=${y} r="10"/>
      ${((!dots && !name.includes(' ')) || passed.has(name)) && html`<text class="halo" text-anchor="middle" x=${x} y=${y + (y > height / 2 ? 44 : -24)}>${short(name)}</text>`}</g>`)}</svg></div>`;
}

export function NetworkMap({ network }) {
  const { width, height, dots, spots, brokers, links } = layout(network);
  const kinds = [['flow', 'messages', true], ['detour', 'detour', links.some(l => l.detour)], ['still', 'waiting', links.some(l => l.state === 'cut' || l.state === 'stopped')]];
  return html`<div class="map"><svg viewBox="0 0 ${width} ${height}" role="group" aria-label="Network map. The table below has the same information.">
    ${dots ? links.map(l => html`<path class="thin ${l.state}" d=${path([spots[l.a], spots[l.b]])}/>`) : links.map(link => html`<${Link} key=${`${link.a} ${link.b}`} link=${link} spots=${spots}/>`)}
    ${brokers.map(b => html`<${b.folded ? Branches : dots ? Dot : Town} key=${b.name} dots=${dots} broker=${b} at=${spots[b.name]} here=${b.name === network.name}/>`)}</svg>
    <div class="key">${kinds.filter(([, , there]) => there).map(([kind, text]) => html`<span><i class=${kind}></i>${text}</span>`)}</div></div>`;
}
