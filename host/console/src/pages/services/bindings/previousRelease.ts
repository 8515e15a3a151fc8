// Errors of a member of 0.6.0, which sends no reasons.

/** Returns whether the member has refused an option of a binding that it does not know. */
export function isUnknownOption({ message }: Error): boolean {
  return /unknown field `(readiness|protectThreshold)`/.test(message);
}
