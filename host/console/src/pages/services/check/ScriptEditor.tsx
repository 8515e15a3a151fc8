import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { Editor } from '../../configs/editor/Editor';
import type { Problem } from '../../configs/problems';
import { RecipeField } from './RecipeField';

interface Props {
  value: string;
  /** Begins with `line N: ` if it concerns one. */
  error: string | undefined;
  onInput: (value: string) => void;
}

/** A chunk of its own, because the editor is large. */
export function ScriptEditor({ value, error, onInput }: Props): JSX.Element {
  const problems = useMemo((): Problem[] => {
    const line = Number(error?.match(/^line (\d+): /)?.[1] ?? 1);
    return error ? [{ tone: 'bad', message: error.replace(/^line \d+: /, ''), line }] : [];
  }, [error]);
  return (
    <>
      <RecipeField script={value} onInput={onInput} />
      <Editor layout="edit" type="rhai" value={value} problems={problems} onChange={onInput} />
    </>
  );
}
