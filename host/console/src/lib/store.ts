import { useLayoutEffect, useState } from 'preact/hooks';

/** A value outside the component tree that components can subscribe to. */
export interface Store<T> {
  value: T;
  set(value: T): void;
  listeners: Set<(value: T) => void>;
}

export function createStore<T>(initial: T): Store<T> {
  return {
    value: initial,
    listeners: new Set(),
    set(value) {
      this.value = value;
      for (const listener of this.listeners) listener(value);
    },
  };
}

export function useStore<T>(store: Store<T>): T {
  const [, setValue] = useState(store.value);
  useLayoutEffect(() => {
    setValue(store.value);
    store.listeners.add(setValue);
    return () => void store.listeners.delete(setValue);
  }, [store]);
  return store.value;
}
