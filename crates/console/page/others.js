// Clients, Activity, Configuration, and what the search finds.
import { ask, askAll, post, query, segment, useLive, usePath, useRights } from './api.js';
import { age, clock, Command, count, Fault, Field, Head, html, line, Mark, Nothing, Panel, plain, plural, Spark, State, Sure, to, tone, useAction } from './parts.js';
import { Disconnects } from './connections.js';
import { BrokerChoice, Search, Table, usePages, useParameter } from './controls.js';
import { save } from './message.js';
import { merged, Stores } from './stores.js';
import { useEffect, useState } from './preact.js';

/** Whose are the messages in delivery? */
export function ClientTable({ brokers, wanted = '', limit = 50 }) {
  const [sort, setSort] = useParameter('clients');
  const order = sort || '-held_ms', quoted = `'${wanted.replaceAll("'", "''")}'`, isExact = wanted && `(name = ${quoted} OR id = ${quoted})`;
  // A short name is also a part of many addresses, so the client that has it stands first.
  const look = async before => {
    const [{ found, missing }, exact] = await Promise.all([
      askAll(brokers, at => query('/clients', { sort: order, limit, match: wanted, filter: isExact && `NOT ${isExact}`, after: before?.[at] })),
      isExact && !before && askAll(brokers, query('/clients', { filter: isExact }))]);
    const page = merged(found, order, limit, before ?? {}), first = exact ? exact.found.flatMap(({ at, items }) => items.map(item => ({ at, ...item }))) : [];
    first.sort((a, b) => (b.name === wanted) - (a.name === wanted));
    return { ...page, items: [...first, ...page.items], missing };
  };
  const { data, error, again, pager } = usePages(look, `${brokers} ${order} ${wanted}`), action = useAction(again), { manage } = useRights();
  const clients = data?.items ?? [];
  const close = c => action.run(() => ask(`/clients/${c.id}`, { at: c.at, method: 'DELETE' }), `Closed the connection of ${c.name}. Its unacknowledged messages will be redelivered.`);
  const columns = [
    ['Client', c => html`<a href=${to.client(c.at, c.id)}><b>${line(c.name)}</b></a>`, 'short', 'name'],
    ['User', c => line(c.user), 'wide', 'user'],
    ['From', c => html`${c.address}${c.protocol && html`<br/>${c.protocol}`}`, 'dim wide', 'address'],
    ['Broker', c => c.at],
    ['Activity', c => line(c.does) || html`<span class="faint">nothing</span>`, 'does wide'],
    ['Messages /s', c => count(c.rate), 'num wide', '-rate'],
    ['Last 2 min', c => html`<${Spark} samples=${c.samples} width=${60} height=${16} tone=${tone(c.state)}/>`, 'wide'],
    ['Unacked', c => count(c.holds), 'num', '-holds'],
    ['Oldest', c => c.holds > 0 && html`<span class=${c.state === 'info' ? '' : c.state}>${age(c.held_ms)}</span>`, 'num', '-held_ms'],
    ['Warning', c => c.why && html`<${State} state=${c.state}>${c.why}</${State}>`, 'why wraps'],
    ['', c => manage && html`<${Sure} label="Close" quiet question="Close this connection?" yes="Close" onYes=${() => close(c)}/>`, 'num'],
  ];
  return html`<section class="panel">${action.said}<${Fault} error=${error}/>${data?.missing.map(({ at, why }) => html`<${Nothing}>The clients of ${at} are not listed: ${why.message}</${Nothing}>`)}
    <${Table} columns=${columns} rows=${clients} id=${c => `${c.at} ${c.id}`} sort=${sort} onSort=${setSort}/>
    ${data && !clients.length && html`<${Nothing}>${wanted ? `No clients match '${wanted}'.` : 'No client is connected.'}</${Nothing}>`}${pager}</section>`;
}

export function Clients({ brokers, network }) {
  const [wanted, want] = useParameter('match'), total = network?.brokers.reduce((n, b) => n + (b.answers ? b.clients : 0), 0), stuck = network?.alarms.filter(a => a.noun === 'client').length;
  const [showsEnded, showEnded] = useState(false), { view } = useRights();
  const look = stuck ? ` ${stuck === 1 ? 'One needs' : `${count(stuck)} need`} attention.` : '';
  return html`<${Head} title=${total == null ? 'Clients' : `${plural(total, 'client')} ${total === 1 ? 'is' : 'are'} connected.${look}`} sub="Clients with unacknowledged messages are listed first.">
    <${Search} label="Name, user or address" value=${wanted} onChange=${want}/>
    ${view && html`<button type="button" class="btn" aria-pressed=${showsEnded} onClick=${() => showEnded(!showsEnded)}>Recent disconnects</button>`}</${Head}>
    ${showsEnded && brokers.map(at => html`<${Disconnects} key=${at} at=${at}/>`)}<${ClientTable} brokers=${brokers} wanted=${wanted}/>`;
}

/** Who did what? */
export function Activity({ brokers }) {
  const [limit, setLimit] = useState(200), { data, error } = useLive(() => askAll(brokers, `/activity?limit=${Math.min(limit + 1, 1000)}`), `${brokers} ${limit}`);
  const all = (data?.found ?? []).flatMap(page => page.items).sort((a, b) => b.time - a.time), notices = all.slice(0, limit);
  return html`<${Head} title="Recent activity" sub="Each broker keeps its last 1,000 entries. Older ones are in its log."/><${Fault} error=${error}/>
    <section class="panel"><table class="activity"><thead><tr><th>Time</th><th>Broker</th><th>User</th><th>Event</th></tr></thead><tbody>${notices.map(n => html`<tr><td class="faint">${clock(n.time)}</td><td>${n.broker}</td><td>${n.by ? line(n.by) : html`<span class="faint">system</span>`}</td>
      <td>${n.severity === 'info' ? line(n.text) : html`<${State} state=${n.severity}>${line(n.text)}</${State}>`}</td></tr>`)}</tbody></table>${data && !notices.length && html`<${Nothing}>No activity yet.</${Nothing}>`}
      ${all.length > limit && html`<div class="pager lined"><span class="faint grow">The latest ${count(limit)} entries</span><button type="button" class="btn" onClick=${() => setLimit(limit + 200)}>Show older ones</button></div>`}</section>`;
}

const PLURALS = { queue: 'queues', channel: 'channels', join: 'joins', link: 'links', bridge: 'bridges', alias: 'aliases', remote: 'remotes', 'broker-alias': 'broker-aliases' };
const written = value => value == null || value === '' ? 'not set' : typeof value === 'string' ? value : JSON.stringify(value);

/** What differs from the file? */
export function Configuration({ at, brokers }) {
  const { data, error, again } = usePath('/config/diff', at, 4000), action = useAction(again), items = data?.items ?? [], refused = data?.refused ?? [];
  const { manage } = useRights(at);
  const others = [...(data?.settings ?? []).map(c => `${c.setting} is ${written(c.from)}, but the file specifies ${written(c.to)}.`), ...(data?.needs_restart ?? []).map(part => `${part} has changed, and needs a restart.`)], n = items.length + others.length;
  const title = !data ? 'Configuration' : !data.file ? `${at} has no configuration file.` : !n && !refused.length ? `${at} matches its configuration file.` : `${plural(n || refused.length, 'setting')} of ${at} ${(n || refused.length) === 1 ? 'differs' : 'differ'} from its configuration file.`;
  const restore = d => action.run(() => ask(`/${PLURALS[d.noun]}/${segment(d.name)}`, { at, method: 'PATCH', body: { [d.setting]: d.file } }), `${d.setting} of ${d.name} matches the file.`);
  const reload = () => action.run(() => post('/config/reload', {}, at), done => [`Reloaded: ${plural(done.created.length, 'definition')} created, ${plural(done.changed.length, 'setting')} changed, ${done.deleted.length} deleted.`, done.refused.length && `${plural(done.refused.length, 'change was', 'changes were')} refused.`, done.needs_restart.length && `These need a restart: ${done.needs_restart.join(', ')}.`].filter(Boolean).join(' '));
  return html`<${Head} title=${title} sub="Run-time changes survive a restart, until the same setting changes in the file.">
      <${BrokerChoice} page="config" at=${at} brokers=${brokers}/>
      ${manage && html`<button type="button" class="btn" onClick=${() => action.run(async () => save(`${at}.toml`, [(await ask('/config/export', { at })).text]), 'Exported, as by postroad config export.')}>Export definitions</button>`}
      ${manage && data?.file && html`<button type="button" class="btn" disabled=${action.busy} onClick=${reload}>Reload the file</button>`}</${Head}><${Fault} error=${error}/>${action.said}
    <div class="stack">${items.length > 0 && html`<section class="panel"><table class="diff"><thead><tr><th>Setting</th><th>In the file</th><th>Running</th><th><span class="unseen">Actions</span></th></tr></thead><tbody>
      ${items.map(d => html`<tr key=${`${d.noun} ${d.name} ${d.setting}`}><td><b>${d.noun} ${line(d.name)}</b><br/><code class="dim">${d.setting ?? 'entire definition'}</code></td><td><code>${written(d.file)}</code>${d.line && html`<br/><span class="faint">line ${d.line}</span>`}</td><td><code><mark>${d.setting ? written(d.runs) : d.runs}</mark></code></td>
        <td class="num">${manage && d.setting && PLURALS[d.noun] && html`<button type="button" class="btn" disabled=${action.busy} onClick=${() => restore(d)}>Use the file's value</button>`}</td></tr>`)}</tbody></table></section>`}
    ${others.length > 0 && html`<${Panel} title="Other settings">${others.map(text => html`<div class="ask"><${Mark} state="warn"/><div>${line(text)}</div></div>`)}</${Panel}>`}
    ${refused.length > 0 && html`<${Panel} title="Not applied">${refused.map(r => html`<div class="ask"><${Mark} state="bad"/><div><b>${r.noun} ${line(r.name)}</b>${r.line > 0 && html`<time>line ${r.line}</time>`}</div><p>${r.message.replace('confirm with --discard', "run 'postroad config reload --discard'")}</p></div>`)}</${Panel}>`}
    ${items.some(d => d.setting) && html`<${Panel} title="To keep these changes, update the file"><pre class="diff">${items.filter(d => d.setting).map(d => html`<span># ${d.noun} ${line(d.name)}${d.line ? `, line ${d.line}` : ''}</span>
      ${[['minus', '-', d.file], ['plus', '+', d.runs]].map(([kind, sign, value]) => value != null && html`<span class=${kind}>${sign} ${d.setting} = ${JSON.stringify(value)}</span>`)}`)}</pre>
      <p class="nothing lined"><code>postroad config save</code> at ${at} updates the file and preserves its comments.</p></${Panel}>`}
    <div class="narrow"><${Command} at=${at} text="postroad config diff"/></div></div>`;
}

/** Stores and clients whose names have to do with what was typed. */
export const Found = ({ wanted, brokers }) => html`<${Head} title="Search results for '${line(wanted)}'" sub="Queues, channels and clients of all brokers."><a class="btn" href=${to.message(wanted)}>Find a message with this id</a></${Head}>
  <div class="stack"><${Stores} brokers=${brokers} wanted=${wanted} limit=${50}/><${ClientTable} brokers=${brokers} wanted=${wanted}/></div>`;

/** The login. The password goes to the broker and is not kept here. */
export function Login({ onDone }) {
  const action = useAction(onDone), log = event => {
    event.preventDefault();
    const form = new FormData(event.target);
    action.run(() => post('/session', { user: form.get('user'), password: form.get('password') }), '');
  };
  const [offered, offer] = useState(false), company = useAction(), failed = new URLSearchParams(location.search).has('login');
  useEffect(() => { ask('/session/openid').then(openid => offer(openid.offered), () => offer(false)) }, []);
  const leave = () => company.run(() => post('/session/openid').then(page => location.assign(page.url)), '');
  return html`<main id="main" class="login"><form class="panel" onSubmit=${log}><header><h1>Postroad</h1></header><div class="sheet"><${Field} label="User"><input class="text" name="user" required autofocus autocomplete="username"/></${Field}>
    <${Field} label="Password"><input class="text" name="password" type="password" autocomplete="current-password"/></${Field}>${action.said}<button class="btn main" disabled=${action.busy}>Log in</button>
    ${offered && html`<button class="btn" type="button" disabled=${company.busy} onClick=${leave}>Use your company account</button>${company.said}`}
    ${offered && failed && html`<p class="fault" role="alert">Single sign-on failed. See the broker's log for details.</p>`}</div></form></main>`;
}
