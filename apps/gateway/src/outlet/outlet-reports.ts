import type { ProblemCode } from '#kernel';
import type { SkippedRecord } from '#api';

/* The findings of an outlet that do not stop it. They are part of its stored state, and the status has them until they are accepted. Pure. */

const LISTED_MAX = 100;
const WRITERS_MAX = 10;

interface Losses {
  /** The number of refused records that were skipped, and the latest of them. */
  readonly skipped: number;
  readonly listed: readonly SkippedRecord[];
  /** The number of records that were published at or near the end of Kafka's retention, since the last acceptance. */
  readonly expiring: number;
}

export interface OutletReports extends Losses {
  /** The value of `skipped` at the last acceptance. */
  readonly skippedAccepted: number;
  /** The signs that Kafka's topic has another writer. Accepted ones are kept, so that they are not reported again. */
  readonly writers: readonly { readonly sign: string; readonly isAccepted?: true }[];
  /** Present while keys keep their bytes although the registry has their subject. Since `LEVEL_OF.avroKeys`. */
  readonly plainKeys?: 'reported' | 'accepted' | undefined;
  /**
   * The losses of a transaction are stored before its commit, so that a sender that dies hides none. They count once the partitions'
   * positions have reached `counts`, which proves the commit.
   */
  readonly pending: (Losses & { readonly counts: readonly number[] }) | null;
}

export const NO_REPORTS: OutletReports = {
  skipped: 0,
  listed: [],
  expiring: 0,
  skippedAccepted: 0,
  writers: [],
  pending: null,
};

type Positions = readonly { readonly count: number }[];

/** Adds the losses of a transaction that is about to commit these positions. */
export const withPending = (
  reports: OutletReports,
  skipped: readonly SkippedRecord[],
  expiring: number,
  positions: Positions,
): OutletReports => ({
  ...reports,
  pending: {
    skipped: skipped.length,
    listed: skipped.slice(-LISTED_MAX),
    expiring,
    counts: positions.map(({ count }) => count),
  },
});

/** Counts or drops the pending losses, given the committed positions after their transaction has ended. */
export const settled = (reports: OutletReports, positions: Positions): OutletReports => {
  const { pending, skipped, listed, expiring } = reports;
  if (pending === null || pending.counts.some((count, partition) => positions[partition].count < count))
    return { ...reports, pending: null };
  return {
    ...reports,
    skipped: skipped + pending.skipped,
    listed: [...listed, ...pending.listed].slice(-LISTED_MAX),
    expiring: expiring + pending.expiring,
    pending: null,
  };
};

export const withWriters = (reports: OutletReports, signs: readonly string[]): OutletReports => {
  const found = signs.toSorted().slice(0, WRITERS_MAX);
  const gone = reports.writers.filter(({ sign }) => !found.includes(sign));
  const present = found.map((sign) => reports.writers.find((known) => known.sign === sign) ?? { sign });
  return { ...reports, writers: [...gone, ...present].slice(-WRITERS_MAX) };
};

export const asAccepted = (reports: OutletReports): OutletReports => ({
  ...reports,
  expiring: 0,
  skippedAccepted: reports.skipped,
  writers: reports.writers.map(({ sign }) => ({ sign, isAccepted: true })),
  ...(reports.plainKeys && { plainKeys: 'accepted' }),
});

export interface OpenReport {
  readonly code: ProblemCode;
  readonly finding: string;
  readonly advice: string;
}

/** Returns the findings that nobody has accepted. */
export const openReports = (topic: string, reports: OutletReports = NO_REPORTS): OpenReport[] => {
  const { skipped, skippedAccepted, expiring, writers } = reports;
  const signs = writers.flatMap(({ sign, isAccepted }) => (isAccepted ? [] : sign));
  const open: OpenReport[] = [];
  if (skipped > skippedAccepted)
    open.push({
      code: 'outlet-skipped',
      finding: `Kafka has refused ${skipped - skippedAccepted} of its records, which the outlet has skipped`,
      advice: `To list them: tideline outlet skipped ${topic}`,
    });
  if (expiring > 0)
    open.push({
      code: 'outlet-retention',
      finding: `Kafka may delete ${expiring} of its published records at once or within a day, since retention.ms counts from their old timestamps`,
      advice:
        "On Kafka's topic, raise retention.ms or set message.timestamp.type=LogAppendTime. Deleted records are published again only to a topic that is created anew",
    });
  if (signs.length > 0)
    open.push({
      code: 'outlet-other-writer',
      finding: `${signs.join(', and ')}, so consumers may get records twice`,
      advice: 'Let only one cluster have the topic in --kafka-publish',
    });
  if (reports.plainKeys === 'reported')
    open.push({
      code: 'outlet-plain-keys',
      finding: `its keys are not encoded by the subject ${topic}-key, because Kafka's topic has earlier records with plain keys`,
      advice:
        "Ending this report makes the outlet encode the later keys. Those have other partitions, and neither replace nor delete the earlier records. To encode all keys instead, create Kafka's topic anew",
    });
  return open;
};
