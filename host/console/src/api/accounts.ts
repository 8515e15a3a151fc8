// Accounts of identity providers are named `oidc:NAME` and `ldap:NAME`, and their groups `oidc-group:NAME` and `ldap-group:NAME`.

export type Provider = 'oidc' | 'ldap';

/** Returns the provider that knows an account, or `undefined` for a local user. */
export function accountProvider(name: string): Provider | undefined {
  return /^(oidc|ldap):/.exec(name)?.[1] as Provider | undefined;
}

export function isGroup(name: string): boolean {
  return /^(oidc|ldap)-group:/.test(name);
}
