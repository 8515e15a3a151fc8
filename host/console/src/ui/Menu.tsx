import { Ellipsis } from 'lucide-preact';
import type { JSX } from 'preact';
import { useId, useRef, useState } from 'preact/hooks';
import { Button, type ButtonProps } from './Button';
import { common } from './text';

export type MenuItem = Pick<ButtonProps, 'icon' | 'onClick' | 'href' | 'missing' | 'disabled'> & { label: string };

interface Props {
  label?: string;
  /** Without a border, for table rows. */
  plain?: boolean;
  items: (MenuItem | false)[];
}

export function Menu({ label = common.actions, plain, items }: Props): JSX.Element {
  const id = useId();
  const button = useRef<HTMLButtonElement>(null);
  const popover = useRef<HTMLDivElement>(null);
  const [position, setPosition] = useState<Record<string, string>>();
  function place(event: ToggleEvent): void {
    const box = event.newState === 'open' ? button.current?.getBoundingClientRect() : undefined;
    const isLow = box && box.bottom > innerHeight - 44 * items.length;
    setPosition(
      box && {
        right: `${Math.max(8, innerWidth - box.right)}px`,
        ...(isLow ? { bottom: `${innerHeight - box.top + 4}px` } : { top: `${box.bottom + 4}px` }),
      },
    );
  }
  return (
    <>
      <button
        ref={button}
        type="button"
        class={`button icon-only ${plain ? 'plain' : ''}`}
        aria-label={label}
        popovertarget={id}
      >
        <Ellipsis />
      </button>
      <div ref={popover} id={id} popover="auto" class="menu" style={position} onBeforeToggle={place}>
        {position &&
          items
            .filter((item) => item !== false)
            .map(({ label, onClick, ...item }) => (
              <Button
                key={label}
                {...item}
                variant="plain"
                onClick={() => {
                  popover.current?.hidePopover();
                  onClick?.();
                }}
              >
                {label}
              </Button>
            ))}
      </div>
    </>
  );
}
