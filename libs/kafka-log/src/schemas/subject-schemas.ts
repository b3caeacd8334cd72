import type { ExternalFinding } from '#command-log';
import { TidelineError, type Clock } from '#kernel';
import type { BranchNote } from './avro-branches.js';
import { decoderOf, type Decode } from './formats.js';
import { LOST_SCHEMAS, type SchemaRegistry } from './schema-registry.js';

/** Limit on the schemas, and on the misses, that are kept. The oldest gives way. */
const KEPT_MAX = 10_000;
/** A record that would not wait for its schema causes no request for this long after a miss. */
const MISS_KEPT_MS = 60_000;
/** Binary data may name another id in every record. It causes no request while this many misses are kept. */
const MISSES_WITHOUT_SCHEMA_MAX = 20;
/** A topic waits this long for its first schema, if only the look of its bytes says that it has one. */
export const FIRST_SCHEMA_WAIT_MS = 60_000;

/** The schema that a key or a value names, or seems to name. */
export interface SchemaName {
  /** The path in the registry: `ids/ID` or `guids/GUID`. */
  readonly path: string;
  /** A header leaves no doubt. A prefix may be the beginning of binary data, and a lookalike most likely is. */
  readonly sign: 'header' | 'prefix' | 'lookalike';
}

export interface SubjectOptions {
  readonly topic: string;
  readonly clock: Clock;
  readonly findings: { has(finding: ExternalFinding): boolean; add(finding: ExternalFinding): void };
}

interface Miss {
  /** Names the schema that the registry lacks. */
  readonly lacked: string;
  readonly hasSubject: boolean;
  /** True if the registry has the schema itself, and lacks one of its references. */
  readonly isReference: boolean;
}

/**
 * The schemas of a topic's keys, or of its values, by their paths in the registry. A registry never reuses an id.
 *
 * A record waits for a schema that the registry lacks, because its reader would keep the undecoded bytes for good. But binary data can
 * begin like a schema's id, and would wait for ever. So the first of these rules that applies decides:
 *
 *  1. The user has declared the schema lost: the record passes.
 *  2. A header names the schema, earlier records had schemas, or the registry has the subject: the record waits without a limit.
 *  3. The bytes are a lookalike, and no other record waits: the record passes.
 *  4. The record waits for FIRST_SCHEMA_WAIT_MS. After that the data counts as binary, so that a topic waits only once.
 */
export class SubjectSchemas {
  /** A schema that cannot be read has a decoder that throws the reason. */
  private readonly decoders = new Map<string, Decode>();
  /** Monotonic times at which a record passed without its schema, the oldest first. */
  private readonly misses = new Map<string, number>();
  private readonly loading = new Map<string, Promise<Miss | null>>();
  private readonly subject: string;
  /** The monotonic time at which the wait for the first schema ends, once it has begun. */
  private waitEndMs: number | null = null;

  constructor(
    private readonly registry: SchemaRegistry,
    private readonly side: 'key' | 'value',
    private readonly options: SubjectOptions,
  ) {
    this.subject = `${options.topic}-${side}`;
  }

  get hasSchemas(): boolean {
    return this.options.findings.has(`${this.side}-schemas`);
  }

  /** Returns undefined if the schema is not loaded. @throws for bytes that do not match the schema */
  decode({ path, sign }: SchemaName, bytes: Buffer, branches?: BranchNote[]): unknown {
    const document = this.decoders.get(path)?.(bytes, branches);
    // A number may name another topic's schema and match it by chance, which proves nothing.
    if (document !== undefined && sign !== 'lookalike') this.options.findings.add(`${this.side}-schemas`);
    return document;
  }

  /** Returns null if there is nothing to wait for. The promise rejects with `not-ready` if the record must be tried again later. */
  load(name: SchemaName): Promise<void> | null {
    const { path } = name;
    if (this.decoders.has(path) || (this.waitOf(name) === 'none' && this.isMissKept(name))) return null;
    const loading = this.loading.get(path) ?? this.ask(path).finally(() => this.loading.delete(path));
    this.loading.set(path, loading);
    return loading.then((miss) => (miss === null ? undefined : this.passOrRefuse(name, miss)));
  }

  private waitOf({ path, sign }: SchemaName, miss?: Miss): 'none' | 'limited' | 'unlimited' {
    if (this.registry.isLost(idOf(path)) || this.registry.isLost(this.subject)) return 'none';
    if (sign === 'header' || this.hasSchemas || miss?.hasSubject) return 'unlimited';
    if (sign === 'prefix' && miss?.isReference) return 'unlimited';
    if (this.options.findings.has(`binary-${this.side}s`)) return 'none';
    return sign === 'lookalike' && this.waitEndMs === null ? 'none' : 'limited';
  }

  private isMissKept({ path, sign }: SchemaName): boolean {
    const { misses } = this;
    const notBeforeMs = this.options.clock.monotonicMs() - MISS_KEPT_MS;
    for (const [missed, atMs] of misses) {
      if (atMs >= notBeforeMs && misses.size < KEPT_MAX) break;
      misses.delete(missed);
    }
    return misses.has(path) || (sign !== 'header' && !this.hasSchemas && misses.size >= MISSES_WITHOUT_SCHEMA_MAX);
  }

  private passOrRefuse(name: SchemaName, miss: Miss): void {
    const { side, options } = this;
    const nowMs = options.clock.monotonicMs();
    const wait = this.waitOf(name, miss);
    const lack = `the schema registry at ${this.registry.url} does not have ${miss.lacked}. Reading goes on once it does`;
    if (wait === 'unlimited') {
      const remedy = `add ${idOf(name.path)} to ${LOST_SCHEMAS} in the file of --kafka-config and restart the nodes, which leaves such ${side}s undecoded`;
      throw new TidelineError('not-ready', `${lack}. If the schema is gone for good, ${remedy}`);
    }
    if (wait === 'limited') {
      this.waitEndMs ??= nowMs + FIRST_SCHEMA_WAIT_MS;
      const otherwise = `No ${side} has had a schema yet, so after ${FIRST_SCHEMA_WAIT_MS / 1000} s they count as binary data and stay undecoded`;
      if (nowMs < this.waitEndMs) throw new TidelineError('not-ready', `${lack}. ${otherwise}`);
      options.findings.add(`binary-${side}s`);
    }
    this.misses.set(name.path, nowMs);
  }

  /** Resolves with null once the schema has a decoder. */
  private async ask(path: string): Promise<Miss | null> {
    const { decoders, registry, subject } = this;
    // The subject is asked for last, so that a registry which catches up between the two requests makes the record wait.
    const missOf = async (lacked: string, isReference: boolean): Promise<Miss> => ({
      lacked,
      isReference,
      hasSubject: this.hasSchemas || (await registry.hasSubject(subject)),
    });
    const found = await registry.find(path, subject);
    if (found === null) return missOf(`schema ${idOf(path)}`, false);
    let decoder: Decode;
    try {
      decoder = await decoderOf(found.schema, found.imports);
    } catch (error) {
      // A missing reference matters only now, since a schema may not use it, or may find it among the built-in ones.
      if (found.missing.length > 0) return missOf(`${found.missing[0]}, which schema ${idOf(path)} refers to`, true);
      decoder = (): never => {
        throw error;
      };
    }
    if (decoders.size >= KEPT_MAX) decoders.delete(decoders.keys().next().value!);
    decoders.set(path, decoder);
    return null;
  }
}

const idOf = (path: string): string => path.slice(path.indexOf('/') + 1);
