import { type LucideIcon, Search } from 'lucide-preact';
import type { JSX } from 'preact';
import { useId, useState } from 'preact/hooks';
import { navigate } from '../lib/router';
import { Modal } from './Modal';
import { common } from './text';

export interface PickerItem {
  href: string;
  label: string;
  detail?: string;
  icon: LucideIcon;
  onChoose?: () => void;
}

interface Props {
  label: string;
  filter: string;
  onFilter: (filter: string) => void;
  items: PickerItem[];
  /** Whether `items` leaves out some matches. */
  hasMore?: boolean;
  isLoading?: boolean;
  onClose: () => void;
}

const MAX_ITEMS = 50;

/** A searchable list of destinations. */
export function Picker({ label, filter, onFilter, items, hasMore, isLoading, onClose }: Props): JSX.Element {
  const id = useId();
  const [cursor, setCursor] = useState(0);
  const shown = items.slice(0, MAX_ITEMS);
  const current = Math.min(cursor, shown.length - 1);
  function handleKey(event: KeyboardEvent): void {
    const item = shown[current];
    if (event.isComposing || !item) return;
    if (event.key === 'Enter') {
      item.onChoose?.();
      navigate(item.href);
      onClose();
    } else if (event.key === 'ArrowDown' || event.key === 'ArrowUp') {
      const next = (current + (event.key === 'ArrowDown' ? 1 : shown.length - 1)) % shown.length;
      setCursor(next);
      document.getElementById(`${id}-${next}`)?.scrollIntoView({ block: 'nearest' });
    } else return;
    event.preventDefault();
  }
  return (
    <Modal label={label} variant="picker" onClose={onClose}>
      <label class="filter">
        <Search />
        <input
          type="text"
          role="combobox"
          aria-label={label}
          aria-expanded={shown.length > 0}
          aria-controls={id}
          aria-activedescendant={shown.length > 0 ? `${id}-${current}` : undefined}
          placeholder={label}
          value={filter}
          onKeyDown={handleKey}
          onInput={(event) => {
            onFilter(event.currentTarget.value);
            setCursor(0);
          }}
        />
      </label>
      <div id={id} role="listbox" aria-label={label} hidden={shown.length === 0}>
        {shown.map(({ href, label, detail, icon: Icon, onChoose }, index) => (
          <a
            key={href}
            id={`${id}-${index}`}
            role="option"
            aria-selected={index === current}
            href={href}
            onClick={() => {
              onChoose?.();
              onClose();
            }}
          >
            <Icon />
            <span class="grow">{label}</span>
            <small class="muted">{detail}</small>
          </a>
        ))}
      </div>
      {shown.length === 0 && <p class="muted">{isLoading ? common.loading : common.noMatch}</p>}
      {(hasMore || items.length > shown.length) && <p class="muted">{common.moreMatches}</p>}
    </Modal>
  );
}
