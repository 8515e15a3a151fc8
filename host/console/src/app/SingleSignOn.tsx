import type { JSX } from 'preact';
import { hasSignedOut } from '../api/login';
import { useSession } from '../api/session';
import { Button, type ButtonProps } from '../ui/Button';
import { t } from './text';

/** The node refuses a longer address to return to. */
const MAX_NEXT_LENGTH = 1024;

/** Leads to the OIDC provider, if there is one, and from there back to the view `next`. */
export function SingleSignOn({
  next,
  variant,
}: {
  next: string;
  variant?: ButtonProps['variant'];
}): JSX.Element | null {
  const { oidcLoginUrl } = useSession();
  if (!oidcLoginUrl) return null;
  const canReturn = /^#\/[!-~]*$/.test(next) && next.length <= MAX_NEXT_LENGTH;
  // Otherwise the provider's own session would sign the same person in again.
  const query = new URLSearchParams({ ...(canReturn && { next }), ...(hasSignedOut() && { prompt: 'true' }) });
  return (
    <Button variant={variant} href={`${oidcLoginUrl}?${query}`}>
      {t.singleSignOn}
    </Button>
  );
}
