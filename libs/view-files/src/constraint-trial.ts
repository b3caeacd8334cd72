import { isErrorCode, revealed } from '#kernel';
import { ConstraintAudit, constraintsOf, type DeclaredTopic, type StoredEntries } from '#views';
import type { DataFinding } from './data-trial.js';
import { codeOf, type StoringCluster } from './stored-values.js';

const PAGE_ENTRIES = 1000;

const isMissing = (error: unknown): boolean => codeOf(error) === 'unknown-topic' || codeOf(error) === 'unknown-view';

const entriesIn = (cluster: StoringCluster): StoredEntries => ({
  async *entries(topic) {
    try {
      // Unlike the description, this request tells a forbidden topic from a missing one.
      await cluster.extent(topic);
      yield* cluster.entries(topic, { limit: PAGE_ENTRIES });
    } catch (error) {
      if (!isMissing(error)) throw error;
    }
  },
  get: (topic, key) =>
    cluster
      .get(topic, key, { consistency: 'linearizable' })
      .catch((error: unknown) => (isMissing(error) ? null : Promise.reject(error))),
});

/** Checks the stored entries against `unique` and `belongsTo`. The nodes need not know those yet. */
export const tryConstraints = async (
  cluster: StoringCluster,
  topics: readonly DeclaredTopic[],
): Promise<DataFinding[]> => {
  const findings: DataFinding[] = [];
  for (const [topic, constraints] of constraintsOf(new Map(topics.map((declared) => [declared.name, declared])))) {
    const place = { topic, stored: 'entries' } as const;
    try {
      for (const { constraint, count, of, example } of await new ConstraintAudit(
        constraints,
        entriesIn(cluster),
      ).breaches())
        findings.push({
          ...place,
          action: 'break a constraint',
          count,
          of,
          note: `${constraint}: ${revealed(example)}`,
        });
    } catch (error) {
      if (!isErrorCode(codeOf(error))) throw error;
      findings.push({
        ...place,
        action: 'not read',
        count: 0,
        of: 0,
        note: `for its constraints, ${(error as Error).message}`,
      });
    }
  }
  return findings;
};
