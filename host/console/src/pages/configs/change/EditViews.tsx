// The list of a change's edits, and the difference that one of them makes.
import { FileQuestion, Tags } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { dotted } from '../../../lib/format';
import { Empty } from '../../../ui/Empty';
import { Status } from '../../../ui/Status';
import { Diff } from '../detail/Diff';
import type { Layout } from '../editor/mount';
import { editable, shortRule } from '../model';
import { problemsOf } from '../problems';
import { proposalText } from '../proposalText';
import { text } from '../text';
import type { EditReview } from './change';
import { worstTone } from './Findings';

/** Says what an edit does, and for whom. */
export function editTitle({ action, version, before, after }: EditReview): string {
  if (action === 'publish' && after?.rule) return text.betaFor(after.rule.expression);
  if (action === 'publish' && !before) return proposalText.create;
  return dotted(proposalText.actions[action], action === 'stop' && (before?.rule ? shortRule(before.rule) : version));
}

interface ListProps {
  edits: EditReview[];
  selected: EditReview;
  onSelect: (position: number) => void;
}

export function EditList({ edits, selected, onSelect }: ListProps): JSX.Element | null {
  if (edits.length < 2) return null;
  return (
    <ol class="history-list edit-list" aria-label={proposalText.edits}>
      {[...edits.entries()].map(([position, edit]) => {
        const tone = worstTone(edit);
        return (
          <li key={position}>
            <button type="button" aria-current={edit === selected || undefined} onClick={() => onSelect(position)}>
              <span class="name">{edit.dataId}</span>
              <small class="secondary">
                {dotted(editTitle(edit), edit.groupName !== 'DEFAULT_GROUP' && edit.groupName)}
              </small>
              {tone && (
                <small>
                  <Status tone={tone}>{tone === 'bad' ? proposalText.hasErrors : proposalText.hasWarnings}</Status>
                </small>
              )}
            </button>
          </li>
        );
      })}
    </ol>
  );
}

interface DiffProps {
  edit: EditReview;
  layout: Layout;
  onChange?: (value: string) => void;
}

export function EditDiff({ edit, layout, onChange }: DiffProps): JSX.Element {
  const { action, before, after } = edit;
  const problems = useMemo(() => problemsOf(edit), [edit]);
  if (action === 'details') return <Empty icon={Tags} title={text.sameContent} />;
  const isRemoval = action === 'stop' || action === 'delete';
  if (isRemoval ? !before || layout === 'edit' : typeof after?.content !== 'string')
    return <Empty icon={FileQuestion} title={isRemoval ? proposalText.removed : proposalText.noContent} />;
  const note = before ? (before.content === null ? proposalText.notLoaded : undefined) : text.absent;
  return (
    <Diff
      layout={layout}
      type={editable((after ?? before)?.type ?? 'text')}
      original={before?.content ?? ''}
      value={after?.content ?? ''}
      problems={problems}
      left={{ title: before?.rule ? text.beta : text.published, note }}
      right={{ title: text.after, note: dotted(after?.rule && editTitle(edit), onChange && proposalText.editable) }}
      onChange={onChange}
    />
  );
}
