// Which page, which theme, which keys.
import { html, render, useEffect, useRef, useState } from './preact.js';
import { ask, enc, isForbidden, session, useLive, useRights } from './api.js';
import { currentRoute } from './controls.js';
import { count, Fault, line, Mark, plural, to } from './parts.js';
import { brokerState } from './map.js';
import { Network } from './network.js';
import { Broker } from './broker.js';
import { AllStores } from './stores.js';
import { Subscribers } from './subscribers.js';
import { Links, Users } from './things.js';
import { Topics } from './topics.js';
import { Bridges } from './bridges.js';
import { Policies } from './policies.js';
import { Connection } from './connections.js';
import { Store } from './store.js';
import { Dead } from './dead.js';
import { Joins } from './joins.js';
import { Explain } from './explain.js';
import { Activity, Clients, Configuration, Found, Login } from './others.js';

const sum = (network, ...keys) => network?.brokers.reduce((total, b) => total + keys.reduce((n, key) => n + b[key], 0), 0);
const NAV = [['network', 'Network'], ['stores', 'Queues, channels', n => sum(n, 'queues', 'channels')], ['topics', 'Topics'], ['policies', 'Policies'], ['subscribers', 'Subscribers'], ['joins', 'Joins', n => sum(n, 'joins')], ['links', 'Links', n => n.links.length], ['bridges', 'Bridges'],
  ['clients', 'Clients', n => sum(n, 'clients')], ['dead', 'Dead letters', n => sum(n, 'dead_letters')], ['explain', 'Explain'], ['activity', 'Activity'], ['users', 'Users, permissions'], ['config', 'Configuration']];

/** Pages that need `view` for the whole broker. */
const BROKER_PAGES = ['policies', 'links', 'bridges', 'users', 'config'];

/** The parts of the address behind `#/`. */
function useRoute() {
  const read = () => currentRoute().path.slice(2).split('/').map(part => { try { return decodeURIComponent(part) } catch { return part } });
  const [route, set] = useState(read);
  useEffect(() => { const changed = () => { set(read()); document.getElementById('main')?.scrollTo(0, 0) }; addEventListener('hashchange', changed); return () => removeEventListener('hashchange', changed) }, []);
  return route;
}

function useTheme() {
  const [theme, set] = useState(() => localStorage.getItem('theme') ?? (matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light'));
  document.documentElement.dataset.theme = theme;
  return [theme, () => { const next = theme === 'dark' ? 'light' : 'dark'; localStorage.setItem('theme', next); set(next) }];
}

function Page({ route: [page, ...rest], network, error, brokers }) {
  const own = session.broker, props = { network, brokers };
  const OfBroker = new Map([['topics', Topics], ['subscribers', Subscribers], ['links', Links], ['bridges', Bridges], ['policies', Policies], ['users', Users], ['config', Configuration]]).get(page);
  if (OfBroker) return html`<${OfBroker} key=${rest[0]} at=${rest[0] || own} ...${props}/>`;
  switch (page) {
    case 'stores': return html`<${AllStores} ...${props}/>`;
    case 'store': return html`<${Store} key=${rest.join('/')} at=${rest[0]} kind=${rest[1]} name=${rest[2]} brokers=${brokers}/>`;
    case 'broker': return html`<${Broker} key=${rest[0]} name=${rest[0] || own} ...${props}/>`;
    case 'joins': return html`<${Joins} ...${props}/>`;
    case 'clients': return html`<${Clients} ...${props}/>`;
    case 'client': return html`<${Connection} key=${rest.join('/')} at=${rest[0]} id=${rest[1]}/>`;
    case 'dead': return html`<${Dead} ...${props}/>`;
    case 'activity': return html`<${Activity} ...${props}/>`;
    case 'explain': return html`<${Explain} key=${rest.join('/')} what=${rest[0]} wanted=${rest[1]} network=${network}/>`;
    case 'find': return html`<${Found} wanted=${rest[0]} ...${props}/>`;
    default: return html`<${Network} network=${network} error=${error}/>`;
  }
}

const Sign = () => html`<svg width="18" height="20" viewBox="0 0 18 20" aria-hidden="true"><path d="M2 19V8a7 7 0 0 1 14 0v11z" fill="currentColor"/><path d="M9 5.2v2.6M9 10v2.6M9 14.8v2.6" stroke="var(--bar)" stroke-width="1.8"/></svg>`;

function Console() {
  const asked = useRoute(), [theme, turn] = useTheme(), find = useRef(null), { data: network, error } = useLive(() => ask('/network'), 'network');
  const { view } = useRights(), pages = NAV.filter(([id]) => view !== false || !BROKER_PAGES.includes(id));
  const isSingle = view && network?.brokers.length === 1 && !network.links.length;
  const route = asked[0] ? asked : isSingle ? ['broker', session.broker] : ['network'];
  const [page, ...rest] = route, brokers = network ? network.brokers.filter(b => b.answers).map(b => b.name) : [session.broker];
  const current = { store: 'stores', find: 'stores', client: 'clients' }[page] ?? page, title = NAV.find(([id]) => id === current)?.[1];
  const crumbs = page === 'store' ? [[rest[0], to.broker(rest[0])], [rest[2], location.hash]] : page === 'broker' ? [[rest[0], location.hash]] : [[title ?? 'Network', `#/${current}`]];
  document.title = `${line(crumbs.at(-1)[0])} – Postroad`;
  useEffect(() => {
    const key = event => { if (event.key === '/' && !event.target.matches('input,textarea,select')) { event.preventDefault(); find.current.focus() } };
    addEventListener('keydown', key);
    return () => removeEventListener('keydown', key);
  }, []);
  useEffect(() => { document.querySelector('.side [aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'center' }) }, [page, !network]);
  const search = event => { event.preventDefault(); if (find.current.value.trim()) location.hash = `#/find/${enc(find.current.value.trim())}` };
  const [stays, stay] = useState(null);
  const leave = () => ask('/session', { method: 'DELETE' }).then(() => location.reload(), error => stay({ message: `You are still logged in. ${error.message}` }));
  const faulty = network?.brokers.filter(b => brokerState(b) !== 'info') ?? [], busy = (network?.brokers.length ?? 0) > 30 ? faulty.slice(0, 30) : network?.brokers ?? [];
  return html`<a class="skip" href="#main" onClick=${e => { e.preventDefault(); document.getElementById('main').focus() }}>Skip to content</a>
    <header class="bar"><a class="mark" href="#/" aria-label="Postroad home"><${Sign}/><b>Postroad</b></a>
      <nav id="crumbs" aria-label="Breadcrumb">${crumbs.map(([name, href], i) => html`${i > 0 && html`<span>/</span>`}<a href=${href}>${line(name)}</a>`)}</nav>
      <form class="find" role="search" onSubmit=${search}><input ref=${find} aria-label="Find a queue, channel or client" placeholder="Find a queue, channel or client" autocomplete="off"/><kbd>/</kbd></form>
      <span class="live ${error ? 'lost' : ''}" title="Updated every 2 s"><i></i>${isForbidden(error) ? 'access denied' : error ? 'no response' : 'live'}</span>
      <button class="quiet" type="button" onClick=${turn}>${theme === 'dark' ? 'Light' : 'Dark'}</button>
      ${session.user && html`<button class="quiet user" type="button" title="Log out" onClick=${leave}>Log out ${session.user}</button>`}</header>
    <nav class="side" aria-label="Pages and brokers">
      ${pages.map(([id, name, number]) => html`<a href="#/${id}" aria-current=${id === current ? 'page' : null}><span>${name}</span>${number && network && html`<span class="n ${id === 'dead' && number(network) ? 'warn' : 'faint'}">${count(number(network))}</span>`}</a>`)}
      <h2>Brokers</h2>${busy.map(b => html`<a key=${b.name} href=${to.broker(b.name)} aria-current=${page === 'broker' && b.name === rest[0] ? 'page' : null}><${Mark} state=${brokerState(b)}/><span class="who">${line(b.name)}</span><span class="n faint">${b.answers ? `${count(b.in_rate)}/s in` : '–'}</span></a>`)}
      ${busy.length < (network?.brokers.length ?? 0) && html`<p class="faint">${plural(network.brokers.length - busy.length, 'more broker')}${faulty.length > 30 ? `, ${count(faulty.length - 30)} with problems` : ' OK'}</p>`}</nav>
    <main id="main" tabindex="-1"><${Fault} error=${stays}/><${Page} route=${route} network=${network} error=${error} brokers=${brokers}/></main>`;
}

/** The console, or the login where the broker wants one. */
function App() {
  const [state, set] = useState('asking'), look = () => ask('/session').then(found => { Object.assign(session, found); set('in') }, error => set(error.status === 401 ? 'out' : error.message));
  useEffect(() => { look(); const out = () => set('out'); addEventListener('login', out); return () => removeEventListener('login', out) }, []);
  // A broker that starts, or a cluster that elects, is back soon.
  const isAway = !['asking', 'in', 'out'].includes(state);
  useEffect(() => { const timer = isAway && setInterval(look, 2000); return () => clearInterval(timer) }, [isAway]);
  if (state === 'in') return html`<${Console}/>`;
  if (state === 'out') return html`<${Login} onDone=${look}/>`;
  return state !== 'asking' && html`<main id="main" class="login"><p class="fault" role="alert"><${Mark} state="bad"/>${state}</p></main>`;
}

render(html`<${App}/>`, document.body);
