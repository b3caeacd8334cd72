import { TidelineError } from '#kernel';
import { decoderOf, type Decode, type RegisteredSchema } from './formats.js';

const TIMEOUT_MS = 5_000;
/** Limit on cached schemas. A topic has only a few. */
const SCHEMAS_MAX = 10_000;
/** Limit on one schema's direct and indirect references. */
const IMPORTS_MAX = 1_000;

export interface RegistryAccess {
  readonly url: string;
  /** `user:password`, or null for no authentication. */
  readonly login: string | null;
}

/** A cache of a schema registry's decoders by schema id. A registry never reuses an id. */
export class SchemaRegistry {
  /** Null: there is no such schema, or it cannot be read. */
  private readonly decoders = new Map<number, Decode | null>();

  constructor(private readonly access: RegistryAccess) {}

  /** Returns the decoder of a schema; null: the schema is not loaded, does not exist or cannot be read. */
  decoder(id: number): Decode | null {
    return this.decoders.get(id) ?? null;
  }

  /** @throws (rejects) TidelineError `not-ready` while the registry does not answer */
  async load(id: number): Promise<void> {
    if (this.decoders.has(id) || this.decoders.size >= SCHEMAS_MAX) return;
    const schema = await this.ask(`schemas/ids/${id}`);
    const imports: string[] = [];
    if (schema !== null) await this.addImports(schema, imports, new Set());
    this.decoders.set(id, schema && (await decoderOf(schema, imports).catch(() => null)));
  }

  /** Adds the referenced schemas, each after its own references. */
  private async addImports({ references = [] }: RegisteredSchema, imports: string[], seen: Set<string>): Promise<void> {
    for (const { subject, version } of references) {
      const path = `subjects/${encodeURIComponent(subject)}/versions/${version}`;
      if (seen.has(path) || seen.size >= IMPORTS_MAX) continue;
      seen.add(path);
      const imported = await this.ask(path);
      if (imported === null) continue;
      await this.addImports(imported, imports, seen);
      imports.push(imported.schema);
    }
  }

  /** Returns null for status 404. @throws (rejects) TidelineError `not-ready` */
  private async ask(path: string): Promise<RegisteredSchema | null> {
    const { url, login } = this.access;
    const headers: Record<string, string> =
      login === null ? {} : { authorization: `Basic ${Buffer.from(login).toString('base64')}` };
    try {
      const answer = await fetch(`${url.replace(/\/$/, '')}/${path}`, {
        headers,
        signal: AbortSignal.timeout(TIMEOUT_MS),
      });
      if (!answer.ok && answer.status !== 404) throw new Error(`status ${answer.status}`);
      const schema = (await answer.json()) as RegisteredSchema;
      return answer.ok ? schema : null;
    } catch (cause) {
      const message = `the schema registry does not give ${path}: ${(cause as Error).message}`;
      throw new TidelineError('not-ready', message, { cause });
    }
  }
}
