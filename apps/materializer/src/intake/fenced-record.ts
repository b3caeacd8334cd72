import type { ClusterAdmin } from '#command-log';
import { INTAKE_TOPIC, topicSettingsOf, type TopicSettings } from '#kernel';
import { IntakeTarget, type TargetParts } from './intake-target.js';

const STATE_SETTINGS = topicSettingsOf({ retention: 'state' }) as TopicSettings;

export const ensureStateTopic = async (cluster: Pick<ClusterAdmin, 'describe' | 'controller'>): Promise<void> => {
  if (!cluster.describe().topics.some(({ name }) => name === INTAKE_TOPIC))
    await cluster.controller.ensureTopic({ name: INTAKE_TOPIC, ...STATE_SETTINGS });
};

/**
 * The stored state of an intake: JSON entries of INTAKE_TOPIC that one writer owns. Each save moves that writer's bookmark, so a run
 * can no longer save once a later run has.
 */
export class FencedRecord {
  private lastSave: Promise<void> = Promise.resolve();

  private constructor(
    private readonly target: IntakeTarget,
    /** The values that were read, in the order of their keys. A key without an entry has null. */
    readonly values: readonly unknown[],
  ) {}

  /** The bookmark is read before the entries, so a save succeeds only if they were the latest. */
  static async read(parts: TargetParts, writer: number, keys: readonly string[]): Promise<FencedRecord> {
    const [target] = await IntakeTarget.readAll(parts, await parts.log.topic(INTAKE_TOPIC), [writer]);
    const texts = await target.entries.all(keys);
    const values = keys.map((key) => JSON.parse(texts.get(key) ?? 'null') as unknown);
    return new FencedRecord(target, values);
  }

  /**
   * Waits for the earlier saves, asks for the JSON texts by key, and appends them in one batch. After a failure, every later save fails.
   * @throws (rejects) TidelineError `condition-failed` if another run has saved since the read
   */
  save(textsOf: () => Readonly<Record<string, string>>): Promise<void> {
    return (this.lastSave = this.lastSave.then(() => {
      const records = Object.entries(textsOf()).map(([key, text]) => ({
        key: Buffer.from(key),
        value: Buffer.from(text),
      }));
      return this.target.append(0, records);
    }));
  }
}
