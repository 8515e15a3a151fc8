import { goToNextChunk, goToPreviousChunk } from '@codemirror/merge';
import type { Command, EditorView } from '@codemirror/view';
import { ChevronDown, ChevronUp } from 'lucide-preact';
import type { ComponentProps, JSX, RefObject } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import { time } from '../../../lib/format';
import { useDebounced } from '../../../lib/hooks';
import { Button } from '../../../ui/Button';
import { Editor } from '../editor/Editor';
import { countLines } from '../editor/merge';
import type { Layout } from '../editor/mount';
import type { ConfigVersion } from '../model';
import { text } from '../text';

interface Side {
  title: string;
  note?: string;
  md5?: string;
}

interface Props extends ComponentProps<typeof Editor> {
  original: string;
  left: Side;
  right: Side;
}

/** Returns the layout for a comparison that fits the screen. */
export function diffLayout(): Layout {
  return innerWidth < 720 ? 'unified' : 'split';
}

export function versionNote(version: ConfigVersion | undefined): string {
  return version ? text.byAt(version.user ?? text.anonymous, time(version.modified)) : text.absent;
}

function Caption({ title, note, md5 }: Side): JSX.Element {
  return (
    <>
      <strong>{title}</strong>
      <span class="muted grow">{note}</span>
      {md5 && <code class="muted not-on-phone">md5 {md5.slice(0, 8)}</code>}
    </>
  );
}

/** An editor with the captions of the two versions that it compares. In the `edit` layout, it is only the editor. */
export function Diff({ left, right, ...editor }: Props): JSX.Element {
  const ownRef = useRef<EditorView>(null);
  const viewRef: RefObject<EditorView | null> = editor.viewRef ?? ownRef;
  const { original, layout } = editor;
  const settled = useDebounced(editor.value);
  const value = editor.onChange ? settled : editor.value;
  const counts = useMemo(() => layout !== 'edit' && countLines(original, value), [layout, original, value]);
  const go = (command: Command) => (): void => void (viewRef.current && command(viewRef.current));
  return (
    <>
      {counts && (
        <div class="diff-head">
          <div>
            <Caption {...left} />
          </div>
          <div>
            <Caption {...right} />
            {counts.added + counts.removed === 0 ? (
              <span class="muted">{original === value ? text.identical : text.onlyEndings}</span>
            ) : (
              <>
                <span class="good">+{counts.added}</span>
                <span class="bad">−{counts.removed}</span>
              </>
            )}
            <Button variant="plain" icon={ChevronUp} label={text.previousChange} onClick={go(goToPreviousChunk)} />
            <Button variant="plain" icon={ChevronDown} label={text.nextChange} onClick={go(goToNextChunk)} />
          </div>
        </div>
      )}
      <Editor {...editor} viewRef={viewRef} />
    </>
  );
}
