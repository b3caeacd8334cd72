import type { Clock } from '#kernel';
import { decoderOf, type Decode } from './formats.js';
import type { SchemaRegistry } from './schema-registry.js';

/** Limit on the schemas, and on the misses, that are kept. The oldest gives way. */
const KEPT_MAX = 10_000;
/** The registry is asked again for a schema that it did not have after this time. */
const MISS_KEPT_MS = 60_000;
/** Binary keys and values may begin like a schema's id. After this many misses and no schema, the subject is taken to have none. */
const MISSES_WITHOUT_SCHEMA_MAX = 20;

/** The schemas of a topic's keys, or of its values, by their paths in the registry. A registry never reuses an id. */
export class SubjectSchemas {
  /** A schema that cannot be read has a decoder that throws the reason. */
  private readonly decoders = new Map<string, Decode>();
  /** Monotonic times at which the registry did not have a schema, the oldest first. */
  private readonly misses = new Map<string, number>();
  private readonly loading = new Map<string, Promise<void>>();

  constructor(
    private readonly registry: SchemaRegistry,
    private readonly subject: string,
    private readonly clock: Clock,
  ) {}

  get hasSchemas(): boolean {
    return this.decoders.size > 0;
  }

  /** Returns null if the schema is not loaded or does not exist. */
  decoder(path: string): Decode | null {
    return this.decoders.get(path) ?? null;
  }

  /** Returns null if there is nothing to wait for. The promise rejects as `SchemaRegistry.find` does. */
  load(path: string): Promise<void> | null {
    if (this.decoders.has(path)) return null;
    const { misses, loading } = this;
    const notBeforeMs = this.clock.monotonicMs() - MISS_KEPT_MS;
    for (const [missed, atMs] of misses) {
      if (atMs >= notBeforeMs && misses.size < KEPT_MAX) break;
      misses.delete(missed);
    }
    if (misses.has(path) || (!this.hasSchemas && misses.size >= MISSES_WITHOUT_SCHEMA_MAX)) return null;
    if (!loading.has(path))
      loading.set(
        path,
        this.ask(path).finally(() => loading.delete(path)),
      );
    return loading.get(path)!;
  }

  private async ask(path: string): Promise<void> {
    const { decoders } = this;
    const found = await this.registry.find(path, this.subject);
    if (found === null) {
      this.misses.set(path, this.clock.monotonicMs());
      return;
    }
    const decoder = await decoderOf(found.schema, found.imports).catch((error: unknown): Decode => () => {
      throw error;
    });
    if (decoders.size >= KEPT_MAX) decoders.delete(decoders.keys().next().value!);
    decoders.set(path, decoder);
  }
}
