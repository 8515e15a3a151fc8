import type { ComponentChildren, JSX } from 'preact';

type Property = [name: string, value: ComponentChildren];

/** Names on the left, values on the right. */
export function Properties({ items }: { items: (Property | false | null | undefined)[] }): JSX.Element {
  return (
    <dl class="properties">
      {items
        .filter((item) => !!item)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}
