import type { Failure } from '../boundary/boundary.js';
import { impliedTypeOf, type DeclaredTopic } from '../topics/topic.js';
import type { ViewEvent } from './view-event.js';

/** Records without a type are listed only while a partition has fewer skipped events. So a log that is full of them halts no view. */
export const UNTYPED_LISTED_MAX = 100;

export const NO_TYPE: Failure = {
  message:
    'the record has no type: send the header tideline-type, or give the view a topic that declares one event. ' +
    `A partition lists up to ${UNTYPED_LISTED_MAX} such records`,
};

/** A record with a value and no type is taken as it is, gets this type, or is listed as skipped. */
export type UntypedRule = 'as-is' | { readonly type: string } | 'skipped';

export const untypedRuleOf = (declared: DeclaredTopic | undefined): UntypedRule => {
  if (declared?.kind !== 'events') return 'as-is';
  const type = impliedTypeOf(declared);
  return type === null ? 'skipped' : { type };
};

/** Returns the event as the view's functions get it, or null if it is skipped. */
export const typedBy = <Event extends ViewEvent>(rule: UntypedRule, event: Event): Event | null => {
  if (event.type !== null || event.bytes === null || rule === 'as-is') return event;
  return rule === 'skipped' ? null : { ...event, type: rule.type };
};
