import type { TopicSchemas } from '#api';
import { isTidelineError, type TidelineClient } from '#client';
import type { Command } from 'commander';
import { restJson } from '../rest.js';

export interface TopicDeclaration extends TopicSchemas {
  /** Whether the node validates the topic's writes. */
  readonly isChecked: boolean;
  /** The most records in a batch, if the topic has constraints. */
  readonly recordsMax?: number;
}

/**
 * Returns null for a topic that is not declared. A node of 0.4.0 has its schemas only at its REST port, which is asked only if the topic is
 * checked. If that does not answer, the declaration has no schemas.
 */
export const topicDeclaration = async (
  command: Command,
  client: TidelineClient,
  topic: string,
): Promise<TopicDeclaration | null> => {
  try {
    return await client.declaration(topic);
  } catch (error) {
    if (!isTidelineError(error, 'unsupported-version') && !isTidelineError(error, 'forbidden')) throw error;
  }
  // For a user without rights, this call names the right to write.
  if ((await client.validate(topic, [{ value: 'null' }])) === null) return null;
  const path = `/v1/topics/${encodeURIComponent(topic)}/schemas`;
  const answer = await restJson<TopicSchemas>(command, 'GET', path).catch(() => null);
  return { isChecked: true, schemas: answer?.schemas ?? [] };
};
