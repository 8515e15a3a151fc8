// The edits of a change stand below each other, so that none is approved from behind another.
import type { ComponentChildren, JSX, RefObject } from 'preact';
import { useMemo, useRef } from 'preact/hooks';
import { dotted } from '../../../lib/format';
import { useWasSeen } from '../../../lib/hooks';
import { Badge, Status } from '../../../ui/Status';
import type { Tone } from '../../../ui/tone';
import { Diff } from '../detail/Diff';
import type { Layout } from '../editor/mount';
import { formatOf, shortRule } from '../model';
import { problemsOf } from '../problems';
import { proposalText } from '../proposalText';
import { Concealed, SecretBadge } from '../Secret';
import { Shortened } from '../Shortened';
import { text } from '../text';
import type { EditReview } from './change';
import { EditSummary } from './EditSummary';

/** Further editors are mounted when they scroll into view, because hundreds at once would block the page. */
const EAGER_EDITORS = 8;
const MAX_NAMES = 5;
const MAX_INDEXED = 12;

/** Says what an edit does, and for whom. */
function editTitle({ action, version, before, after }: EditReview): string {
  if (action === 'publish' && after?.rule) return text.betaFor(after.rule.expression);
  if (action === 'publish' && !before) return proposalText.create;
  return dotted(proposalText.actions[action], action === 'stop' && (before?.rule ? shortRule(before.rule) : version));
}

interface FlaggedProps {
  tone: Tone;
  edits: { dataId: string }[];
  sentence: (names: string) => string;
}

/** Names the edits that need attention and may be out of sight. */
export function Flagged({ tone, edits, sentence }: FlaggedProps): JSX.Element | null {
  const names = [...new Set(edits.map(({ dataId }) => dataId))];
  if (names.length === 0) return null;
  const shown = names.length > MAX_NAMES ? [...names.slice(0, MAX_NAMES), '…'] : names;
  return <Status tone={tone}>{sentence(shown.join(', '))}</Status>;
}

/** Lists the edits of a change, and scrolls to the `EditSection` of each. */
export function EditIndex({
  edits,
  sections,
}: {
  edits: EditReview[];
  sections: RefObject<HTMLElement | null>;
}): JSX.Element | null {
  if (edits.length < 2) return null;
  function show(position: number): void {
    const section = sections.current?.querySelectorAll<HTMLElement>('.edit-section')[position];
    section?.scrollIntoView();
    section?.focus({ preventScroll: true });
  }
  return (
    <fieldset class="row edit-index" aria-label={text.editIndex}>
      <Shortened items={[...edits.entries()]} limit={MAX_INDEXED}>
        {(shown) =>
          shown.map(([position, edit]) => (
            <button
              key={position}
              type="button"
              class="link-button"
              title={dotted(edit.groupName, editTitle(edit))}
              onClick={() => show(position)}
            >
              {edit.dataId}
              {!edit.after && <Badge tone="bad">{editTitle(edit)}</Badge>}
            </button>
          ))
        }
      </Shortened>
    </fieldset>
  );
}

interface DiffProps {
  edit: EditReview;
  /** `edit` shows only the result, without a comparison. */
  layout: Layout;
  /** `edit.before` is an earlier version rather than today's. */
  isPast?: boolean;
  onChange?: (value: string) => void;
}

function EditDiff({ edit, layout, isPast, onChange }: DiffProps): JSX.Element {
  const { action, before, after } = edit;
  const problems = useMemo(() => problemsOf(edit), [edit]);
  if (action === 'details') return <p class="findings muted">{text.sameContent}</p>;
  const isRemoval = action === 'stop' || action === 'delete';
  if (isRemoval ? !before || layout === 'edit' : typeof after?.content !== 'string')
    return <p class="findings muted">{isRemoval ? proposalText.removed : proposalText.noContent}</p>;
  const current = before?.rule ? text.beta : text.published;
  const note = before ? (before.content === null ? proposalText.notLoaded : undefined) : text.absent;
  return (
    <Diff
      layout={layout}
      type={formatOf(edit.dataId, (after ?? before)?.type ?? 'text')}
      original={before?.content ?? ''}
      value={after?.content ?? ''}
      problems={problems}
      left={{ title: isPast ? text.before : current, note }}
      right={{ title: text.after, note: dotted(after?.rule && editTitle(edit), onChange && proposalText.editable) }}
      onChange={onChange}
    />
  );
}

interface SectionProps extends DiffProps {
  position: number;
  count: number;
  href?: string;
  isConcealed: boolean;
  onReveal: () => void;
  /** Remarks that quote no content, and are thus shown for a concealed secret too. */
  remarks: ComponentChildren;
  findings: ComponentChildren;
}

/** One edit: its name, its summary, what the checks found, and its difference. */
export function EditSection(props: SectionProps): JSX.Element {
  const { position, count, href, isConcealed, onReveal, remarks, findings, ...diff } = props;
  const { edit, layout } = diff;
  const element = useRef<HTMLElement>(null);
  const hasEditor = useWasSeen(element) || position < EAGER_EDITORS;
  const difference = hasEditor ? <EditDiff {...diff} /> : <div class="edit-placeholder" />;
  return (
    <section ref={element} class="edit-section" aria-label={edit.dataId} tabIndex={-1}>
      <div class="edit-head">
        <h2>{href ? <a href={href}>{edit.dataId}</a> : edit.dataId}</h2>
        {edit.groupName !== 'DEFAULT_GROUP' && <Badge>{edit.groupName}</Badge>}
        <Badge tone={edit.after?.rule ? 'accent' : edit.after ? 'muted' : 'bad'}>{editTitle(edit)}</Badge>
        {edit.secret && <SecretBadge />}
        {count > 1 && <small class="muted">{`${position + 1} / ${count}`}</small>}
      </div>
      <div class="findings">
        {(!isConcealed || edit.action === 'delete' || edit.action === 'stop') && layout !== 'edit' && (
          <div class="stack">
            <EditSummary edit={edit} />
          </div>
        )}
        <div class="stack">
          {remarks}
          {!isConcealed && findings}
        </div>
      </div>
      {isConcealed ? <Concealed onReveal={onReveal} /> : difference}
    </section>
  );
}
