import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { call, type Input } from '../../../api/client';
import { errorText } from '../../../ui/ErrorState';
import { Notice } from '../../../ui/Notice';
import { t } from './text';

const ROUTE = '/v3/admin/muster/check/validate';

/** The likely mistakes in a check that is valid. */
export function CheckWarnings({ warnings = [], title }: { warnings?: string[]; title?: string }): JSX.Element | null {
  if (warnings.length === 0) return null;
  return (
    <Notice tone="warning">
      {title ?? t.likelyMistakes}
      {[...new Set(warnings)].map((warning) => (
        <div key={warning}>{warning}</div>
      ))}
    </Notice>
  );
}

/** Asks for the warnings about the saved check, which may have been saved without a test. */
export function SavedCheckWarnings({ check }: { check: Input<typeof ROUTE, 'post'> }): JSX.Element {
  const [found, setFound] = useState<{ input: string; title: string; warnings?: string[] }>();
  const input = JSON.stringify(check);
  useEffect(() => {
    call('post', ROUTE, JSON.parse(input) as Input<typeof ROUTE, 'post'>).then(
      ({ warnings }) => setFound({ input, title: t.savedMistakes, warnings }),
      (error: Error) => setFound({ input, title: t.notValidated, warnings: [errorText(error)] }),
    );
  }, [input]);
  return <CheckWarnings title={found?.title} warnings={found?.input === input ? found.warnings : []} />;
}
