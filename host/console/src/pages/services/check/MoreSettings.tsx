import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { t } from './text';

/** Folds the fields that few checks need. It opens when `needsLook` turns true, or the browser rejects a value. */
export function MoreSettings({
  needsLook,
  children,
}: {
  needsLook: boolean;
  children: ComponentChildren;
}): JSX.Element {
  const element = useRef<HTMLDetailsElement>(null);
  useLayoutEffect(() => {
    if (needsLook) element.current?.setAttribute('open', '');
  }, [needsLook]);
  return (
    <details ref={element} class="more-settings" onInvalidCapture={() => element.current?.setAttribute('open', '')}>
      <summary>{t.more}</summary>
      <div class="stack">{children}</div>
    </details>
  );
}
