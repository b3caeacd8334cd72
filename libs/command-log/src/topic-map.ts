import type { LogTopic } from './command-log.js';

/** A map is searched for deleted topics when it has this many entries more than twice the topics. */
const SPARE_ENTRIES = 16;

/** Values by a topic's id or name, which do not outlast the topic for long. */
export class TopicMap<Value> extends Map<string, Value> {
  constructor(private readonly log: { readonly topics: readonly LogTopic[] }) {
    super();
  }

  override set(topic: string, value: Value): this {
    if (this.size > SPARE_ENTRIES && this.size > SPARE_ENTRIES + 2 * this.log.topics.length) {
      const existing = new Set(this.log.topics.flatMap(({ id, name }) => [id, name]));
      for (const key of this.keys()) if (!existing.has(key)) this.delete(key);
    }
    return super.set(topic, value);
  }
}
