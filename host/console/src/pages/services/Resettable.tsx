import { Fragment, type JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Schemas } from '../../api/client';

type Detail = Schemas['ServiceDetail'];

export interface ResettableProps {
  /** The service as it was when the form was mounted. A refresh must not replace what is being typed. */
  original: Detail;
  /** Mounts the form anew, with these values. */
  onReset: (stored: Detail) => void;
}

interface Props {
  detail: Detail;
  children: (props: ResettableProps) => JSX.Element;
}

/** Keeps the values that a form started from. */
export function Resettable({ detail, children }: Props): JSX.Element {
  const [{ resets, original }, setState] = useState({ resets: 0, original: detail });
  const onReset = (stored: Detail): void => setState((state) => ({ resets: state.resets + 1, original: stored }));
  return <Fragment key={resets}>{children({ original, onReset })}</Fragment>;
}
