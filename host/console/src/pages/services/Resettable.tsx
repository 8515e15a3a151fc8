import { Fragment, type JSX } from 'preact';
import { useState } from 'preact/hooks';

export interface ResettableProps<T> {
  /** What was stored when the form was mounted. A refresh must not replace what is being typed. */
  original: T;
  /** Mounts the form anew, with these values. */
  onReset: (stored: T) => void;
}

interface Props<T> {
  stored: T;
  children: (props: ResettableProps<T>) => JSX.Element;
}

/** Keeps the values that a form started from. */
export function Resettable<T>({ stored, children }: Props<T>): JSX.Element {
  const [{ resets, original }, setState] = useState({ resets: 0, original: stored });
  const onReset = (original: T): void => setState((state) => ({ resets: state.resets + 1, original }));
  return <Fragment key={resets}>{children({ original, onReset })}</Fragment>;
}
