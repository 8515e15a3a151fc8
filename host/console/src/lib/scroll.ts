import { useLayoutEffect } from 'preact/hooks';

const positions = new Map<string, { address: string; top: number }>();

/** Returns to the place at which the user left a list, once its rows are rendered. */
export function useScrollRestoration(list: string, isRendered: boolean): void {
  useLayoutEffect(() => {
    const page = document.querySelector('.page');
    if (!page || !isRendered) return;
    const saved = positions.get(list);
    if (saved?.address === location.hash) page.scrollTop = saved.top;
    const save = (): void => void positions.set(list, { address: location.hash, top: page.scrollTop });
    page.addEventListener('scroll', save, { passive: true });
    return () => page.removeEventListener('scroll', save);
  }, [list, isRendered]);
}
