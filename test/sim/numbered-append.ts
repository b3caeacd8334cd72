import { SYSTEM_USER, type GatewayServices } from '#apps/gateway';
import type { AppendResult, Target } from '#command-log';
import type { ProducerBatch, RecordInput } from '#wire';

/** Admits and appends the batch of an idempotent producer, as the Kafka door does. */
export const appendNumbered = async (
  { topics, admission, producers }: GatewayServices,
  target: Target,
  records: readonly RecordInput[],
  batch: ProducerBatch & { readonly createTime: number },
): Promise<AppendResult> => {
  const topic = topics.known(target.topic) ?? (await topics.topic(target.topic));
  const admitted = admission.admitProduced(SYSTEM_USER, topic, target.partition, records);
  return producers.append(target, admitted, { ...batch, packs: false });
};
