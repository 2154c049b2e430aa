// Runs oidc-provider on loopback for ../issuers.py, which passes the settings as JSON in the only argument.
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import Provider, { interactionPolicy } from 'oidc-provider';

const { port, clients, accounts, audience } = JSON.parse(process.argv[2]);
const url = `http://127.0.0.1:${port}`;
const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' });

// The package's own pages load a font from the internet.
const SIGN_IN_PAGE = `<!doctype html><html lang="en"><title>Company sign-in</title><link rel="icon" href="data:,">
<form method="post"><label>Email <input name="login" autofocus></label>
<button type="submit">Sign in</button> <button type="submit" name="cancel" value="1">Cancel</button></form></html>`;

async function grantEverything(context) {
  const { client, session, params } = context.oidc;
  const grant = new provider.Grant({ clientId: client.clientId, accountId: session.accountId });
  grant.addOIDCScope(params.scope);
  await grant.save();
  return grant;
}

// Native applications would have to ask for consent each time.
const policy = interactionPolicy.base();
policy.remove('consent');

const provider = new Provider(url, {
  clients,
  jwks: { keys: [key] },
  cookies: { keys: [randomUUID()] },
  claims: { openid: ['sub', 'groups'], email: ['email', 'email_verified'], profile: ['name'], groups: ['groups'] },
  conformIdTokenClaims: false, // as with most companies' providers, the ID token has the claims
  findAccount: (_, id) => accounts[id] && { accountId: id, claims: () => ({ ...accounts[id], sub: id }) },
  loadExistingGrant: grantEverything,
  interactions: { policy },
  pkce: { required: () => true },
  renderError: (context, error) => { context.body = error; },
  features: {
    devInteractions: { enabled: false },
    clientCredentials: { enabled: true },
    resourceIndicators: { getResourceServerInfo: () => ({ scope: '', audience, accessTokenFormat: 'jwt' }) },
  },
});

async function signIn(request, response) {
  if (request.method !== 'POST') {
    response.writeHead(200, { 'Content-Type': 'text/html; charset=utf-8' }).end(SIGN_IN_PAGE);
    return;
  }
  const form = new URLSearchParams(await text(request));
  const accountId = !form.has('cancel') && Object.keys(accounts).find((id) => accounts[id].email === form.get('login'));
  await provider.interactionFinished(request, response, accountId ? { login: { accountId } } : { error: 'access_denied' });
}

const serveProvider = provider.callback();
createServer((request, response) => {
  if (request.url.startsWith('/interaction/')) {
    signIn(request, response).catch((error) => response.writeHead(400).end(String(error)));
  } else {
    serveProvider(request, response);
  }
}).listen(port, '127.0.0.1');
