// Where brokers stand on the map: on a grid, with short links that cross little. The same network always looks the same.

/** The points of the road between two towns, with one bend at most: a diagonal piece and a straight one. */
export function road(a, b) {
  const [dx, dy] = [b.x - a.x, b.y - a.y], diagonal = Math.min(Math.abs(dx), Math.abs(dy));
  if (!diagonal || Math.abs(dx) === Math.abs(dy)) return [a, b];
  return [a, { x: b.x - Math.sign(dx) * diagonal, y: b.y - Math.sign(dy) * diagonal }, b];
}

const pieces = points => points.slice(1).map((q, i) => [points[i], q]);
const side = (p, q, r) => Math.sign((q.x - p.x) * (r.y - p.y) - (q.y - p.y) * (r.x - p.x));
const crosses = ([a, b], [c, d]) => side(a, b, c) * side(a, b, d) < 0 && side(c, d, a) * side(c, d, b) < 0;

/** How far a point is from a piece of road. */
function distance(p, [a, b]) {
  const [dx, dy] = [b.x - a.x, b.y - a.y], length = dx * dx + dy * dy || 1;
  const t = Math.max(0, Math.min(1, ((p.x - a.x) * dx + (p.y - a.y) * dy) / length));
  return Math.hypot(p.x - a.x - t * dx, p.y - a.y - t * dy);
}

const middle = ([p, q]) => ({ x: (p.x + q.x) / 2, y: (p.y + q.y) / 2 });
const overlaps = (a, b) => distance(middle(a), b) < 1 || distance(middle(b), a) < 1;

/** How bad a map is: crossings, roads on top of each other, roads through towns, long roads. */
function cost(spots, links) {
  const roads = links.map(([a, b]) => pieces(road(spots[a], spots[b])));
  let sum = 0;
  roads.forEach((one, i) => {
    for (const [p, q] of one) sum += Math.hypot((p.x - q.x) / 300, (p.y - q.y) / 170);
    if (one.length > 1) sum += .35;
    spots.forEach((town, at) => { if (!links[i].includes(at) && one.some(piece => distance(town, piece) < 46)) sum += 6 });
    for (let j = 0; j < i; j++) if (one.some(a => roads[j].some(b => crosses(a, b) || overlaps(a, b)))) sum += 4;
  });
  spots.forEach((a, i) => spots.forEach((b, j) => { if (i < j && a.x === b.x && Math.abs(a.y - b.y) < 130) sum += 20 }));
  return sum;
}

/** A place for each broker, and the size of the map. `links` are pairs of names. */
export function place(names, links) {
  const n = names.length, dots = n > 12;
  const columns = dots ? Math.ceil(Math.sqrt(n * 1.5)) : Math.min(n, 3), perColumn = Math.ceil(n / columns);
  const rows = dots ? perColumn + 1 : n <= 2 ? 1 : n === 3 ? 3 : Math.max(5, 2 * perColumn - 1);
  const width = 860, step = dots ? 62 : 87, height = 104 + (rows - 1) * step;
  const x = i => columns === 1 ? width / 2 : 128 + i * (width - 256) / (columns - 1);
  const slots = Array.from({ length: columns * rows }, (_, i) => ({ x: x(i % columns), y: height / 2 + (Math.floor(i / columns) - (rows - 1) / 2) * step }));
  const at = names.map((_, i) => Math.min(slots.length - 1, Math.floor(i * slots.length / n)));
  const ends = links.map(pair => pair.map(name => names.indexOf(name))).filter(pair => !pair.includes(-1));
  const spots = () => at.map(slot => slots[slot]);
  let seed = 7, best = cost(spots(), ends);
  const chance = () => (seed = seed * 48271 % 2147483647) / 2147483647;
  const tries = Math.min(6000, 4e6 / (1 + (ends.length + n) ** 2));
  for (let i = 0; i < tries; i++) {
    const heat = .9 * (1 - i / tries), one = Math.floor(chance() * n), slot = Math.floor(chance() * slots.length), other = at.indexOf(slot), was = at[one];
    at[one] = slot;
    if (other >= 0) at[other] = was;
    const now = cost(spots(), ends);
    if (now <= best || chance() < Math.exp((best - now) / heat)) best = now;
    else { if (other >= 0) at[other] = slot; at[one] = was }
  }
  // Rows that stayed empty at the top and the bottom are cut off.
  const used = spots().map(spot => spot.y), top = Math.min(...used) - 66, bottom = Math.max(...used) + 74;
  return { width, height: bottom - top, dots, spots: Object.fromEntries(names.map((name, i) => [name, { x: slots[at[i]].x, y: slots[at[i]].y - top }])) };
}
