import { generateKeyPairSync, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

const encode = (json: object): string => Buffer.from(JSON.stringify(json)).toString('base64url');

/** Starts an OIDC provider at which a click signs `user` in. For a browser it is another site than 127.0.0.1. */
export async function startProvider(user: string, groups: string[]): Promise<{ issuer: string; stop(): void }> {
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const server = createServer();
  await once(server.listen(0, '127.0.0.2'), 'listening');
  const issuer = `http://127.0.0.2:${(server.address() as AddressInfo).port}`;
  let nonce: string | undefined;
  function idToken(): string {
    const iat = Math.floor(Date.now() / 1000);
    const claims = { iss: issuer, aud: 'muster', sub: user, preferred_username: user, groups, nonce };
    const signed = `${encode({ alg: 'RS256', kid: 'only' })}.${encode({ ...claims, iat, exp: iat + 600 })}`;
    return `${signed}.${sign('sha256', Buffer.from(signed), privateKey).toString('base64url')}`;
  }
  server.on('request', (request, response) => {
    const url = new URL(request.url ?? '', issuer);
    if (url.pathname === '/authorize') {
      const query = Object.fromEntries(url.searchParams);
      nonce = query.nonce;
      const callback = `${query.redirect_uri}?${new URLSearchParams({ code: 'code', state: query.state ?? '' })}`;
      response.setHeader('Content-Type', 'text/html').end(`<a href="${callback}">Continue as ${user}</a>`);
      return;
    }
    const documents: Record<string, object> = {
      '/.well-known/openid-configuration': {
        issuer,
        authorization_endpoint: `${issuer}/authorize`,
        token_endpoint: `${issuer}/token`,
        jwks_uri: `${issuer}/keys`,
      },
      '/keys': { keys: [{ ...publicKey.export({ format: 'jwk' }), kid: 'only' }] },
      '/token': { token_type: 'Bearer', access_token: 'unused', id_token: idToken() },
    };
    response.setHeader('Content-Type', 'application/json').end(JSON.stringify(documents[url.pathname] ?? {}));
  });
  return { issuer, stop: () => server.close().closeAllConnections() };
}
