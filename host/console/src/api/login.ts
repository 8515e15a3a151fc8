// A login can end while its page is open. The tab remembers the user, so that it asks again instead of going on anonymously.
const STORAGE_KEY = `muster.user:${location.pathname}`;
const SIGNED_OUT_KEY = `muster.signed-out:${location.pathname}`;

/** Returns the user who has signed in, and not out, in this tab. */
export function tabUser(): string | null {
  return sessionStorage.getItem(STORAGE_KEY);
}

export function setTabUser(user: string): void {
  sessionStorage.setItem(STORAGE_KEY, user);
  localStorage.removeItem(SIGNED_OUT_KEY);
}

/** Returns whether nobody has signed in since somebody signed out in this browser. */
export function hasSignedOut(): boolean {
  return localStorage.getItem(SIGNED_OUT_KEY) !== null;
}

export function setSignedOut(): void {
  localStorage.setItem(SIGNED_OUT_KEY, '');
}
