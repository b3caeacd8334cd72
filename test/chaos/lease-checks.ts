import type { ChaosCluster, ChaosNode } from './chaos-cluster.js';
import { Countdown } from './countdown.js';
import type { Findings } from './final-checks.js';
import { LEASE_TOPIC, type LeaseRead, type LeaseWrite } from './lease-load.js';

/**
 * The checks of expiry use the log alone: a record expires at its log time plus its time to live, whatever the clocks say.
 * A leader hands out a time of at most LEAD_MS beyond the last committed log time.
 */
const LEAD_MS = 1000;

export interface LoggedLease {
  readonly offset: number;
  readonly logTime: number;
  readonly ttlMs: number;
  readonly key: string;
  readonly value: string;
}

const expiresAt = ({ logTime, ttlMs }: LoggedLease): number => logTime + ttlMs;

/** Checks each read against the newest record of its key at or before the offset in its answer. */
export const checkLeaseReads = (
  log: readonly LoggedLease[],
  writes: readonly LeaseWrite[],
  reads: readonly LeaseRead[],
): Findings => {
  const findings: string[] = [];
  const byKey = new Map<string, LoggedLease[]>();
  for (const lease of log) {
    const list = byKey.get(lease.key);
    if (list) list.push(lease);
    else byKey.set(lease.key, [lease]);
  }
  const timeOf = new Map(log.map(({ offset, logTime }) => [offset, logTime]));
  const acknowledged = writes
    .filter(({ offset }) => timeOf.has(offset))
    .toSorted((a, b) => a.returnedAt - b.returnedAt)
    .map(({ offset, returnedAt }) => ({ returnedAt, offset, logTime: timeOf.get(offset)! }));
  // The highest log time and offset acknowledged before the current read began.
  let acknowledgedCount = 0;
  let acknowledgedTime = 0;
  let acknowledgedOffset = 0;
  /** The earliest return time of a read that found each record expired, by the record's offset. */
  const expiredSince = new Map<number, number>();
  for (const read of reads.toSorted((a, b) => a.invokedAt - b.invokedAt)) {
    for (
      ;
      acknowledgedCount < acknowledged.length && acknowledged[acknowledgedCount].returnedAt < read.invokedAt;
      acknowledgedCount++
    ) {
      acknowledgedTime = Math.max(acknowledgedTime, acknowledged[acknowledgedCount].logTime);
      acknowledgedOffset = Math.max(acknowledgedOffset, acknowledged[acknowledgedCount].offset);
    }
    const description = `${read.key} was read as ${String(read.value)} at offset ${read.offset}`;
    if (read.offset < acknowledgedOffset)
      findings.push(`${description}, when ${acknowledgedOffset} had been acknowledged`);
    const lease = byKey.get(read.key)?.findLast(({ offset }) => offset <= read.offset);
    if (read.value === null) {
      if (lease === undefined) continue;
      const next = firstFrom(log, read.offset);
      if (next !== undefined && expiresAt(lease) > next.logTime + LEAD_MS)
        findings.push(
          `${description}; record ${lease.offset} lived until ${expiresAt(lease)}, the log was at ${next.logTime} at most`,
        );
      expiredSince.set(
        lease.offset,
        Math.min(read.returnedAt, expiredSince.get(lease.offset) ?? Number.POSITIVE_INFINITY),
      );
      continue;
    }
    if (lease?.value !== read.value) {
      findings.push(`${description}; the record there is ${lease === undefined ? 'none' : lease.value}`);
      continue;
    }
    if (expiresAt(lease) <= acknowledgedTime)
      findings.push(
        `${description}; it expired at ${expiresAt(lease)}, log time ${acknowledgedTime} had been acknowledged`,
      );
    if ((expiredSince.get(lease.offset) ?? Number.POSITIVE_INFINITY) < read.invokedAt)
      findings.push(`${description}; it had been gone before`);
  }
  return findings;
};

/** Returns the first record at or after an offset. */
const firstFrom = (log: readonly LoggedLease[], offset: number): LoggedLease | undefined => {
  let low = 0;
  let high = log.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (log[middle].offset < offset) low = middle + 1;
    else high = middle;
  }
  return log[low];
};

export const checkLeaseWrites = (log: readonly LoggedLease[], writes: readonly LeaseWrite[]): Findings => {
  const findings: string[] = [];
  const offsets = new Map<string, number>();
  for (const { value, offset } of log) {
    if (offsets.has(value)) findings.push(`${value} is there twice: ${offsets.get(value)} and ${offset}`);
    offsets.set(value, offset);
  }
  for (const { value, outcome, offset } of writes) {
    const loggedOffset = offsets.get(value);
    if (outcome === 'ok' && loggedOffset !== offset)
      findings.push(
        `${value} was acknowledged at ${offset} and is ${loggedOffset === undefined ? 'missing' : `at ${loggedOffset}`}`,
      );
    if (outcome === 'rejected' && loggedOffset !== undefined)
      findings.push(`${value} was refused and is there at ${loggedOffset}`);
  }
  return findings;
};

/** Returns the records whose entries expired before they were overwritten, and the last record of each key. */
export const expiredOf = (log: readonly LoggedLease[]): LoggedLease[] => {
  const latest = new Map<string, LoggedLease>();
  const expired: LoggedLease[] = [];
  for (const lease of log) {
    const before = latest.get(lease.key);
    if (before !== undefined && expiresAt(before) <= lease.logTime) expired.push(before);
    latest.set(lease.key, lease);
  }
  return [...expired, ...latest.values()];
};

interface Archived {
  readonly key: string;
  readonly offset: number;
  readonly value: string;
  readonly expiresAt: string;
}

const ARCHIVED_MS_MAX = 60_000;
const POLL_MS = 250;
const PAGE = 1000;

const archiveOf = async (node: ChaosNode): Promise<Archived[]> => {
  const all: Archived[] = [];
  let cursor = '';
  do {
    const page = await node.getJson<{ entries: Archived[]; cursor: string | null }>(
      `/v1/views/${LEASE_TOPIC}/archive?limit=${PAGE}&cursor=${encodeURIComponent(cursor)}`,
    );
    all.push(...page.entries);
    cursor = page.cursor ?? '';
  } while (cursor !== '');
  return all;
};

/** Checks that each node's own archive comes to hold exactly the expired entries, once and unchanged. */
export const checkArchives = async (cluster: ChaosCluster, log: readonly LoggedLease[]): Promise<Findings> => {
  const expected = new Map(expiredOf(log).map((lease) => [lease.offset, lease]));
  const findings: string[] = [];
  for (const node of cluster.nodes) {
    const countdown = new Countdown(ARCHIVED_MS_MAX);
    let archive = await archiveOf(node);
    while (archive.length < expected.size && !countdown.isOver) {
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      archive = await archiveOf(node);
    }
    findings.push(...compareArchive(archive, expected).map((what) => `archive of ${node.name}: ${what}`));
  }
  return findings;
};

export const compareArchive = (archive: readonly Archived[], expected: ReadonlyMap<number, LoggedLease>): Findings => {
  const findings: string[] = [];
  const found = new Set<number>();
  for (const { key, offset, value, expiresAt: expired } of archive) {
    const lease = expected.get(offset);
    if (found.has(offset)) findings.push(`${key} of ${offset} is there twice`);
    found.add(offset);
    if (lease === undefined) findings.push(`${key} of ${offset} is there and did not expire`);
    else if (lease.key !== key || lease.value !== value || expiresAt(lease) !== Date.parse(expired))
      findings.push(`${key} of ${offset} is there as ${value}, expired ${expired}, and was ${lease.value}`);
  }
  for (const { key, offset } of expected.values())
    if (!found.has(offset)) findings.push(`${key} of ${offset} expired and is missing`);
  return findings;
};
