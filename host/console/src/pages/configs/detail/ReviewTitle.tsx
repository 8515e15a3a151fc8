import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';

/** The heading of a review. It takes the focus if the button that opened the review is gone. */
export function ReviewTitle({ children }: { children: string }): JSX.Element {
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    if (document.activeElement === document.body) heading.current?.focus();
  }, []);
  return (
    <h2 ref={heading} class="review-title" tabindex={-1}>
      {children}
    </h2>
  );
}
