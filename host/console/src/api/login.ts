// A login can end while its page is open. The tab remembers the user, so that it asks again instead of going on anonymously.
const STORAGE_KEY = `muster.user:${location.pathname}`;

/** Returns the user who has signed in, and not out, in this tab. */
export function tabUser(): string | null {
  return sessionStorage.getItem(STORAGE_KEY);
}

export function setTabUser(user: string): void {
  sessionStorage.setItem(STORAGE_KEY, user);
}
