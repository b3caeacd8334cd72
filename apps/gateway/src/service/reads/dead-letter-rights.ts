import { confidential, disclosed } from '#kernel';
import type { DeadLetterPlace } from '#view-reads';
import type { ParkedEvent } from '#views';
import type { User } from '../../access/user.js';

/**
 * Returns a skipped event or a left-out row as this user may see it. The right to the view shows its place. Its key, value and error need
 * the right to everything that they may quote. The right to one key of a source is enough for an event of that key.
 */
export const shownTo = (
  user: User,
  { topic, sources }: DeadLetterPlace,
  event: ParkedEvent,
): ParkedEvent & { readonly isWithheld?: true } => {
  const { key } = event;
  // The key of a row, or of a failed lookup, may have been computed, and then is no key of a source.
  const hasKeyOfSource = key !== null && !topic.derived && sources.length === 1;
  const mayRead = (source: string): boolean =>
    user.mayRead(source) || (hasKeyOfSource && source === topic.name && user.mayReadKey(source, key));
  if (sources.every(mayRead)) return { ...event, error: disclosed(event.error, mayRead) };
  const error = disclosed(confidential(sources, ''), mayRead);
  return { ...event, key: null, value: null, contentType: null, error, isWithheld: true };
};
