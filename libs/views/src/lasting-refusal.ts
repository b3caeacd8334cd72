import { TidelineError } from '#kernel';

/** A host's `not-ready` that no short wait cures, as for a view that is rejected or cannot be built. Other hosts are still worth asking. */
export const lastingRefusal = (message: string): TidelineError =>
  new TidelineError('not-ready', message, { details: { lasting: true } });

export const isLasting = ({ details }: TidelineError): boolean => details['lasting'] === true;

/** The refusal of an intake ends when its source is back or mended, so a live query waits for that. */
export const endsLiveQuery = (error: TidelineError): boolean =>
  isLasting(error) && error.details['source'] === undefined;

/** The lasting refusal of a version that cannot begin as its code says. Only other code helps. */
export const versionRejection = (message: string): TidelineError =>
  new TidelineError('not-ready', message, { details: { lasting: true, rejected: true } });

export const isRejection = ({ details }: TidelineError): boolean => details['rejected'] === true;

/** The `not-ready` of a host that is still building what a read needs. The reader asks the other hosts, and this one again. */
export const buildRefusal = (message: string): TidelineError =>
  new TidelineError('not-ready', message, { details: { building: true } });

export const isBuildRefusal = ({ details }: TidelineError): boolean => details['building'] === true;

/** The refusal of a view that has halted. It lasts until somebody mends the cause. */
export const haltOf = (view: string, reason: string): TidelineError =>
  new TidelineError('view-halted', `view ${view} has halted: ${reason}`, { details: { view } });
