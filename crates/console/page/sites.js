// The data centres of a cluster: which one is active, and how far the standby lags.
import { post, segment, usePath, useRights } from './api.js';
import { age, Panel, State, Sure, useAction } from './parts.js';
import { html, useState } from './preact.js';

/** @import { SiteView } from './openapi.js' */

/** Milliseconds of lag from which the alarm STANDBY_BEHIND is raised. */
const BEHIND = 10_000;

/** @type {Record<string, string>} */
const REPLICATION = {
  async: 'asynchronous',
  sync: 'synchronous',
  blocked: 'synchronous: producers blocked',
  degraded: 'degraded to asynchronous',
};

/** @param {SiteView} site */
function lag(site) {
  if (site.role !== 'standby' || site.lag_ms === null) return '–';
  const text = site.lag_ms < 1000 ? 'less than 1 s' : age(site.lag_ms);
  return site.lag_ms >= BEHIND ? html`<${State} state="bad">${text}</${State}>` : text;
}

/** @param {SiteView} site */
function replication(site) {
  const text = REPLICATION[site.replication] ?? '–';
  return ['blocked', 'degraded'].includes(site.replication) ? html`<${State} state="bad">${text}</${State}>` : text;
}

/**
 * Shows nothing for a broker without sites.
 * @param {{ at: string }} properties
 */
export function Sites({ at }) {
  const { data, again } = usePath('/sites', at);
  const { run, said, busy } = useAction(again);
  const { manage } = useRights(at);
  const [wanted, want] = useState('');
  const isSwitching = data?.items.some((site) => site.name === wanted && site.role === 'standby');
  if (wanted && !isSwitching) want('');
  if (!data?.items.length) return null;
  /** @param {SiteView} site */
  const activate = (site) =>
    run(() => post(`/sites/${segment(site.name)}/switch`, {}, at).then(() => want(site.name)), '');
  /** @param {SiteView} site */
  const row = (site) => html`<tr key=${site.name}><td>${site.name}</td><td>${site.role}</td>
    <td>${site.reached} of ${site.members.length}</td><td>${lag(site)}</td><td>${replication(site)}</td>
    <td class="num">${
      manage &&
      site.role === 'standby' &&
      html`<${Sure} quiet label="Make active" question="All clients will have to reconnect." yes="Switch" disabled=${busy} onYes=${() => activate(site)}/>`
    }</td></tr>`;
  return html`<${Panel} title="Sites"><table><thead><tr><th>Site</th><th>Role</th><th>Reachable members</th><th>Lag</th>
    <th>Replication</th><th class="num">Switch</th></tr></thead><tbody>${data.items.map(row)}</tbody></table>${said}
    ${isSwitching && html`<p class="nothing" role="status">Site ${wanted} is becoming the active site.</p>`}</${Panel}>`;
}
