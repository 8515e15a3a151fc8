import { useEffect, useState } from 'preact/hooks';

const loaded = new Map<unknown, unknown>();

/** Returns a module once it has loaded. The editor is larger than the rest of the console, so it is loaded on demand. */
export function useLazy<Module>(load: () => Promise<Module>): Module | undefined {
  const [module, setModule] = useState(loaded.get(load) as Module | Error | undefined);
  useEffect(() => void load().then(setModule, setModule), [load]);
  if (module instanceof Error) throw module;
  loaded.set(load, module);
  return module;
}
