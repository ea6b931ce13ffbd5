// A company's issuer of tokens: oidc-provider on loopback. It is `localhost`, so for a browser it is another site than the brokers.

import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import Provider from 'oidc-provider';

export const SECRET = 'the client: secret+1';
export const AUDIENCE = 'urn:postroad';
const GROUPS = { shop: ['shops'], olga: ['operators'], root: ['admin'] };

/** A private key as a JWK, with an id of its own. */
export function newKey() {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  return { ...privateKey.export({ format: 'jwk' }), kid: randomUUID(), use: 'sig' };
}

export class Issuer {
  /** The paths that were asked for. */
  asked = [];
  /** Seconds that new access tokens last. */
  life = 600;
  hangs = false;
  /** The addresses of consoles. */
  consoles = [];

  /** Listens until the test ends; with a key and a certificate, for HTTPS. */
  async start(test, tls) {
    this.server = (tls ? https : http).createServer({ ...tls }, (request, response) => {
      this.asked.push(request.url);
      if (!this.hangs) this.handle(request, response);
    });
    test.after(() => this.stop());
    await once(this.server.listen(0, '127.0.0.1'), 'listening');
    this.url = `${tls ? 'https' : 'http'}://localhost:${this.server.address().port}`;
    this.use([newKey()]);
    return this;
  }

  stop() {
    this.server.close();
    this.server.closeAllConnections();
  }

  /** Publishes these keys, and signs with the first one. */
  use(keys) {
    this.keys = keys;
    const program = (id) => ({
      client_id: id,
      client_secret: SECRET,
      grant_types: ['client_credentials'],
      response_types: [],
    });
    const redirects = this.consoles.map((url) => `${url}/api/v1/session/openid/callback`);
    const consoles = redirects.length
      ? [{ client_id: 'console', client_secret: SECRET, redirect_uris: redirects }]
      : [];
    const provider = new Provider(this.url, {
      clients: [...Object.keys(GROUPS).map(program), ...consoles],
      jwks: { keys },
      cookies: { keys: [SECRET] },
      pkce: { required: () => true },
      claims: { openid: ['sub'], groups: ['groups'] },
      findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, groups: GROUPS[sub] }) }),
      extraTokenClaims: (_, token) => ({ groups: GROUPS[token.clientId] }),
      ttl: {
        ClientCredentials: () => this.life,
        AccessToken: 600,
        IdToken: 600,
        Interaction: 600,
        Session: 600,
        Grant: 600,
      },
      features: {
        devInteractions: { enabled: false },
        clientCredentials: { enabled: true },
        resourceIndicators: {
          getResourceServerInfo: (_, audience) => ({ audience, scope: '', accessTokenFormat: 'jwt' }),
        },
      },
    });
    const serve = provider.callback();
    this.handle = (request, response) =>
      request.url.startsWith('/interaction/') ? interact(provider, request, response) : serve(request, response);
  }

  /** An access token of a program. */
  async token(client, resource = AUDIENCE) {
    const authorization = `Basic ${btoa(`${client}:${encodeURIComponent(SECRET)}`)}`;
    const body = new URLSearchParams({ grant_type: 'client_credentials', resource });
    const answer = await (
      await fetch(`${this.url}/token`, { method: 'POST', headers: { authorization }, body })
    ).json();
    if (!answer.access_token) throw new Error(JSON.stringify(answer));
    return answer.access_token;
  }
}

/** The issuer's login page. The one that comes with the library loads a font from elsewhere. */
async function interact(provider, request, response) {
  const answer = new URL(request.url, provider.issuer).searchParams.get('user');
  if (answer === null)
    return response
      .setHeader('content-type', 'text/html')
      .end('<form><input name="user"><button>Sign in</button></form>');
  if (answer === '') return provider.interactionFinished(request, response, { error: 'access_denied' });
  const grant = new provider.Grant({ accountId: answer, clientId: 'console' });
  grant.addOIDCScope('openid groups');
  return provider.interactionFinished(request, response, {
    login: { accountId: answer },
    consent: { grantId: await grant.save() },
  });
}
