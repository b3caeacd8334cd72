import { TimeZone } from '#kernel';
import { UsageError } from '../exit-code.js';

/** The problem of a time that names no zone, in an import without `--timezone`. */
export const NO_ZONE = 'has no zone; say --timezone UTC, or a name such as Europe/Berlin';

/** Returns the problem of a time for which `instantsOf` has no instant. */
export const skippedProblemOf = ({ name }: TimeZone): string =>
  `does not exist in ${name}, whose clocks skip that time`;

/** Returns the zone of `--timezone`. @throws UsageError */
export const importZoneOf = (name: string): TimeZone => {
  try {
    return TimeZone.of(name);
  } catch {
    throw new UsageError(`--timezone ${name}: UTC, or a name such as Europe/Berlin or America/New_York`);
  }
};
