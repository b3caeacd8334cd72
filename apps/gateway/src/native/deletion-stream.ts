import type { DeletedMany } from '#api';
import { TidelineError } from '#kernel';
import type { StreamProducer } from '#net';
import { queryOf } from '#views';
import { gatewayServiceV1, type DeletionProgress, type RecordHeader } from '#wire';
import type { User } from '../access/user.js';
import type { Deletions } from '../constraints/deletions.js';

/** Runs a client's `deleteMany`, and tells it the counts after each step. So the client knows them even if this gateway fails. */
export const serveDeletion = async (
  deletions: Deletions,
  user: User,
  {
    topic,
    query,
    headers,
  }: { readonly topic: string; readonly query: unknown; readonly headers: readonly RecordHeader[] },
  producer: StreamProducer,
): Promise<void> => {
  let isCancelled = false;
  producer.onCancel(() => (isCancelled = true));
  const written = new Map<string, DeletionProgress['written'][number]>();
  const send = (counts: DeletedMany, isDone: boolean): void => {
    if (isCancelled) return;
    const item = { ...counts, written: [...written.values()], isDone };
    producer.item(gatewayServiceV1.deleteMany.encodeItem(item, producer.level));
    written.clear();
  };
  const { where, prefix } = queryOf(query);
  const counts = await deletions.deleteMany(
    user,
    { topic, query: queryOf({ where, prefix }) },
    {
      headers,
      check: () => {
        if (isCancelled) throw new TidelineError('connection-lost', 'the client has ended the deletion');
      },
      report: (progress, writes) => {
        for (const write of writes)
          if (user.mayKnow(write.topic)) written.set(`${write.topic}/${write.partition}`, write);
        if (producer.credit > 0) send(progress, false);
      },
    },
  );
  send(counts, true);
};
