import { get as getPlain, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import { get as getTls } from 'node:https';
import { text } from 'node:stream/consumers';
import type { ConnectionOptions } from 'node:tls';
import { TidelineError } from '#kernel';
import type { BearerTokens } from '../bearer-tokens.js';
import type { RegisteredSchema } from './formats.js';

const TIMEOUT_MS = 5_000;
/** Limit on one schema's direct and indirect references. */
const IMPORTS_MAX = 1_000;
const REDIRECTS_MAX = 5;
const REFUSALS: readonly unknown[] = [401, 403];
/** The setting of the properties file that gives `RegistryAccess.lost`. */
export const LOST_SCHEMAS = 'tideline.lost.schemas';

/** A login by token. Confluent Cloud also wants to be told the registry's cluster and the identity pool; each is empty if there is none. */
export interface RegistryBearer {
  readonly tokens: BearerTokens;
  readonly cluster: string;
  readonly identityPool: string;
}

export interface RegistryAccess {
  /** Addresses of one registry, which are tried in turn. */
  readonly urls: readonly string[];
  /** `user:password`, or null if there is none. */
  readonly login: string | null;
  readonly bearer?: RegistryBearer;
  /** Settings for https. */
  readonly tls: ConnectionOptions;
  /** The ids, GUIDs and subjects whose records do not wait for a schema that the registry lacks. */
  readonly lost?: readonly string[];
}

export interface SchemaWithImports {
  readonly schema: RegisteredSchema;
  /** The referenced schemas, each after its own references. */
  readonly imports: string[];
  /** Phrases that name the referenced schemas which the registry lacks. */
  readonly missing: string[];
}

const versionPathOf = (subject: string, version: number | 'latest', { deleted = false } = {}): string =>
  `subjects/${encodeURIComponent(subject)}/versions/${version}${deleted ? '?deleted=true' : ''}`;

const headersOf = async ({ tokens, cluster, identityPool }: RegistryBearer): Promise<OutgoingHttpHeaders> => ({
  authorization: `Bearer ${await tokens.current()}`,
  ...(cluster && { 'target-sr-cluster': cluster }),
  ...(identityPool && { 'confluent-identity-pool-id': identityPool }),
});

/** A client of Confluent's schema registry API. It keeps no schemas. */
export class SchemaRegistry {
  /** The index of the address that answered last. */
  private preferred = 0;

  constructor(private readonly access: RegistryAccess) {}

  /** The address that answered last. It has no login in it. */
  get url(): string {
    return this.access.urls[this.preferred];
  }

  isLost(name: string): boolean {
    return this.access.lost?.includes(name) === true;
  }

  /** Resolves with false also if the login may not read the subject, since decoding does not need that right. It rejects as `find` does. */
  async hasSubject(subject: string): Promise<boolean> {
    return (await this.ask(versionPathOf(subject, 'latest'), { mayRefuse: true })) !== null;
  }

  /** Returns the subject's latest version, or null if the registry has no such subject. It rejects as `find` does. */
  async latest(subject: string): Promise<SchemaWithImports | null> {
    return this.withImports(await this.ask(versionPathOf(subject, 'latest')));
  }

  /** Returns null if the subject lacks that version. A softly deleted one counts only with `deleted`. It rejects as `find` does. */
  async version(
    subject: string,
    version: number,
    options: { readonly deleted: boolean },
  ): Promise<SchemaWithImports | null> {
    return this.withImports(await this.ask(versionPathOf(subject, version, options)));
  }

  /**
   * `path` is `ids/ID` or `guids/GUID`. Returns null if the registry has no such schema, in its default context or in one with the subject.
   * @throws (rejects) TidelineError `not-ready`, with the detail `retryAfterMs` if the registry has named a time
   */
  async find(path: string, subject: string): Promise<SchemaWithImports | null> {
    const schema =
      (await this.ask(`schemas/${path}`)) ?? (await this.ask(`schemas/${path}?subject=${encodeURIComponent(subject)}`));
    return this.withImports(schema);
  }

  private async withImports(schema: RegisteredSchema | null): Promise<SchemaWithImports | null> {
    if (schema === null) return null;
    const found: SchemaWithImports = { schema, imports: [], missing: [] };
    await this.addImports(schema, found, new Set());
    return found;
  }

  private async addImports(
    { references }: RegisteredSchema,
    found: SchemaWithImports,
    seen: Set<string>,
  ): Promise<void> {
    for (const { subject, version } of references ?? []) {
      // Records outlive the soft deletion of a version that their schema refers to.
      const path = versionPathOf(subject, version, { deleted: true });
      if (seen.has(path) || seen.size >= IMPORTS_MAX) continue;
      seen.add(path);
      const imported = await this.ask(path);
      if (imported === null) found.missing.push(`version ${version} of subject ${subject}`);
      else {
        await this.addImports(imported, found, seen);
        found.imports.push(imported.schema);
      }
    }
  }

  /** Returns null for status 404, and for a refusal if the registry `mayRefuse`. */
  private async ask(path: string, { mayRefuse = false } = {}): Promise<RegisteredSchema | null> {
    const { urls, bearer } = this.access;
    const headers = bearer === undefined ? {} : await headersOf(bearer);
    let reason = '';
    let retryAfterMs = 0;
    for (const index of [...urls.keys()].map((step) => (this.preferred + step) % urls.length)) {
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      try {
        const answer = await this.get(new URL(`${urls[index].replace(/\/$/, '')}/${path}`), headers, signal);
        const body = await text(answer);
        retryAfterMs = 1000 * Number(answer.headers['retry-after']) || 0;
        if (REFUSALS.includes(answer.statusCode)) {
          if (mayRefuse) return null;
          const setting = bearer === undefined ? 'basic.auth.user.info' : 'bearer.auth.*';
          throw new Error(`status ${answer.statusCode}. Check the login in ${setting}, and its rights`);
        }
        if (answer.statusCode !== 200 && answer.statusCode !== 404) throw new Error(`status ${answer.statusCode}`);
        // A 404 that is no JSON comes from a proxy or a wrong URL, and says nothing about the schema.
        if (!body.trimStart().startsWith('{')) throw new Error(`status ${answer.statusCode} without JSON`);
        this.preferred = index;
        return answer.statusCode === 200 ? (JSON.parse(body) as RegisteredSchema) : null;
      } catch (error) {
        reason = signal.aborted ? `no answer within ${TIMEOUT_MS} ms` : (error as Error).message;
      }
    }
    const message = `the schema registry at ${urls.join(', ')} does not give ${path}: ${reason}`;
    throw new TidelineError('not-ready', message, { details: { retryAfterMs } });
  }

  /** Follows redirects. The login and the headers are sent only to the origin that they were given for. */
  private async get(first: URL, headers: OutgoingHttpHeaders, signal: AbortSignal): Promise<IncomingMessage> {
    const { login, tls } = this.access;
    for (let url = first, redirects = 0; ; redirects++) {
      const options = { ...tls, signal, ...(url.origin === first.origin && { auth: login, headers }) };
      const answer = await new Promise<IncomingMessage>((resolve, reject) => {
        (url.protocol === 'https:' ? getTls : getPlain)(url, options, resolve).on('error', reject);
      });
      const { location } = answer.headers;
      if (location === undefined || answer.statusCode === 200 || redirects === REDIRECTS_MAX) return answer;
      answer.resume();
      url = new URL(location, url);
    }
  }
}
