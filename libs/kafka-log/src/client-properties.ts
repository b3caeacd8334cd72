import { readFileSync } from 'node:fs';
import type { ConnectionOptions } from 'node:tls';
import { unescape } from 'node:querystring';
import { WRITTEN_CODECS, type CodecName } from '#kafka';
import { TidelineError, systemClock, systemScheduler, textOfFile } from '#kernel';
import { BearerTokens } from './bearer-tokens.js';
import type { BrokerAccess, BrokerAddress } from './broker-access.js';
import { LOST_SCHEMAS, type RegistryAccess } from './schemas/schema-registry.js';
import { SASL_MECHANISMS, type SaslAccount } from './sasl-client.js';
import { TokenEndpoint } from './token-endpoint.js';
import { TokenModule } from './token-module.js';

/** The options of the JAAS login module are kept among the properties, with this before their names. */
const JAAS = 'sasl.jaas.config: ';
const OAUTH = 'sasl.oauthbearer.';

/**
 * The properties file of Java's clients, of which these settings are read:
 *
 *     bootstrap.servers · security.protocol · sasl.mechanism · sasl.jaas.config with username and password
 *     ssl.truststore.location or .certificates · ssl.keystore.location, or .certificate.chain and .key · ssl.key.password, all in PEM
 *     ssl.endpoint.identification.algorithm · schema.registry.url · basic.auth.user.info · schema.registry.ssl.*, as ssl.*
 *     sasl.oauthbearer.token.endpoint.url, .client.credentials.client.id and .secret, .scope, .header.urlencode
 *     sasl.jaas.config with clientId, clientSecret, scope, extension_NAME, and ssl.* for the token server
 *     librdkafka's sasl.mechanisms · sasl.oauthbearer.client.id, .client.secret and .extensions
 *     Tideline's own tideline.lost.schemas
 *     compression.type, or librdkafka's compression.codec
 *
 * Other settings, such as those of consumers, are ignored, as Java's clients do.
 */
export class ClientProperties {
  private readonly values: ReadonlyMap<string, string>;

  /** @throws TidelineError `bad-option` */
  constructor(private readonly file: string) {
    try {
      const values = parseProperties(textOfFile(readFileSync(file)));
      const options = [...jaasOptionsOf(values.get('sasl.jaas.config') ?? '')];
      this.values = new Map([...values, ...options.map(([name, value]) => [JAAS + name, value] as const)]);
    } catch (cause) {
      throw new TidelineError('bad-option', `kafka-config cannot be read: ${(cause as Error).message}`, { cause });
    }
  }

  /** The value; empty if there is none. */
  get(name: string): string {
    return this.values.get(name)?.trim() ?? '';
  }

  /** If `seeds` is empty, the file's `bootstrap.servers` are used. `tokenFile` is the module of `--kafka-token`. @throws TidelineError `bad-option` */
  access(seeds: readonly BrokerAddress[], tokenFile: string | null = null): BrokerAccess {
    const protocol = this.get('security.protocol').toUpperCase() || 'PLAINTEXT';
    if (!/^(SASL_)?(PLAINTEXT|SSL)$/.test(protocol)) throw this.reject('security.protocol', `is ${protocol}`);
    if (tokenFile !== null && !protocol.startsWith('SASL'))
      throw this.reject('security.protocol', `is ${protocol}, but kafka-token needs SASL_SSL or SASL_PLAINTEXT`);
    return {
      seeds: seeds.length > 0 ? seeds : this.seeds(),
      tls: protocol.endsWith('SSL') ? this.tls('') : null,
      sasl: protocol.startsWith('SASL') ? this.account(tokenFile) : null,
      codec: this.codec,
    };
  }

  /** Says why the file's compression is not used, or is null. Kafka takes uncompressed batches too, so this is no error. */
  get compressionWarning(): string | null {
    const { compression, codec, file } = this;
    if (compression === '' || codec !== undefined) return null;
    const why = compression === 'zstd' ? 'needs Node 22.15 or later' : 'is not a codec';
    return `compression.type in ${file} is ${compression}, which ${why}, so records go to Kafka uncompressed. Choose one of ${WRITTEN_CODECS.join(', ')}`;
  }

  private get compression(): string {
    return (this.get('compression.type') || this.get('compression.codec')).toLowerCase();
  }

  private get codec(): CodecName | undefined {
    return WRITTEN_CODECS.find((name) => name === this.compression);
  }

  /** Null: there is no schema registry. */
  get registry(): RegistryAccess | null {
    const texts = this.get('schema.registry.url')
      .split(/\s*,\s*/)
      .filter(Boolean);
    if (texts.length === 0) return null;
    if (!texts.every((text) => URL.canParse(text))) throw this.reject('schema.registry.url', 'is no URL');
    const urls = texts.map((text) => new URL(text));
    const { username, password } = urls[0];
    const loginOfUrl = username === '' && password === '' ? null : unescape(`${username}:${password}`);
    const login = this.get('basic.auth.user.info') || this.get('schema.registry.basic.auth.user.info') || loginOfUrl;
    const lost = this.lostSchemas();
    return {
      urls: urls.map(({ origin, pathname }) => origin + pathname),
      login,
      tls: this.tls('schema.registry.'),
      ...(lost.length > 0 && { lost }),
    };
  }

  private lostSchemas(): string[] {
    const names = this.get(LOST_SCHEMAS)
      .split(/\s*,\s*/)
      .filter(Boolean);
    const wrong = names.find((name) => !/^([1-9]\d*|[\da-f-]{36}|[\w.-]+-(key|value))$/.test(name));
    if (wrong === undefined) return names;
    throw this.reject(
      LOST_SCHEMAS,
      `has "${wrong}", but takes ids, GUIDs, TOPIC-key and TOPIC-value, with commas between them`,
    );
  }

  private seeds(): BrokerAddress[] {
    const seeds = this.get('bootstrap.servers').split(',').filter(Boolean);
    if (seeds.length === 0) throw this.reject('bootstrap.servers', 'is missing');
    return seeds.map((text) => {
      const [, host, port] = /^\s*(?:\w+:\/\/)?\[?([^\]]+?)\]?:(\d{1,5})\s*$/.exec(text) ?? [];
      if (host === undefined) throw this.reject('bootstrap.servers', `has ${text}, which is no HOST:PORT`);
      return { host, port: Number(port) };
    });
  }

  private account(tokenFile: string | null): SaslAccount {
    const name = this.get('sasl.mechanism') || this.get('sasl.mechanisms') || 'GSSAPI';
    if (tokenFile !== null && name !== 'OAUTHBEARER')
      throw this.reject('sasl.mechanism', `is ${name}, but kafka-token needs OAUTHBEARER`);
    const mechanism = SASL_MECHANISMS.find((known) => known === name);
    if (mechanism === undefined) {
      throw this.reject('sasl.mechanism', `is ${name}; known are ${SASL_MECHANISMS.join(', ')}`);
    }
    if (mechanism === 'OAUTHBEARER') {
      const source = tokenFile === null ? this.tokenEndpoint() : new TokenModule(tokenFile);
      // Tokens expire by the real time, also on a test node whose clock is advanced.
      const tokens = new BearerTokens(source, { clock: systemClock, scheduler: systemScheduler });
      return { mechanism, tokens, extensions: this.extensions() };
    }
    const valueOf = (option: string): string => {
      if (!this.values.has(JAAS + option)) throw this.reject('sasl.jaas.config', `has no ${option}="…"`);
      return this.values.get(JAAS + option)!;
    };
    return { mechanism, username: valueOf('username'), password: valueOf('password') };
  }

  private tokenEndpoint(): TokenEndpoint {
    const urlName = `${OAUTH}token.endpoint.url`;
    const url = this.get(urlName);
    if (!/^https?:/i.test(url) || !URL.canParse(url))
      throw this.reject(
        urlName,
        `is ${url ? 'no URL of http or https' : 'missing'}. Other sources of tokens need kafka-token`,
      );
    const isEncoded = this.get(`${OAUTH}header.urlencode`).toLowerCase() === 'true';
    const credential = (part: string, option: string): string => {
      const name = `${OAUTH}client.credentials.client.${part}`;
      const value = this.get(name) || this.get(`${OAUTH}client.${part}`) || this.get(JAAS + option);
      if (value === '') throw this.reject(name, `is missing, and sasl.jaas.config has no ${option}="…"`);
      return isEncoded ? encodeURIComponent(value) : value;
    };
    return new TokenEndpoint({
      url: new URL(url),
      login: `${credential('id', 'clientId')}:${credential('secret', 'clientSecret')}`,
      scope: this.get(`${OAUTH}scope`) || this.get(`${JAAS}scope`),
      tls: this.tls(JAAS),
    });
  }

  private extensions(): string[] {
    const prefix = `${JAAS}extension_`;
    const options = [...this.values].filter(([name]) => name.startsWith(prefix));
    const listed = this.get(`${OAUTH}extensions`).split(/\s*,\s*/);
    const extensions = [...options.map((option) => option.join('=').slice(prefix.length)), ...listed.filter(Boolean)];
    if (extensions.every((text) => /^(?!auth=)[A-Za-z]+=[ -~]+$/.test(text))) return extensions;
    throw this.reject('an extension of OAUTHBEARER', 'needs a name of letters other than auth, and a value in ASCII');
  }

  /** `prefix` is empty for the brokers' settings. */
  private tls(prefix: string): ConnectionOptions {
    const inline = (name: string): string => withPemLines(this.get(`${prefix}ssl.${name}`));
    const ca = inline('truststore.certificates') || this.pem(prefix, 'truststore');
    const store = this.pem(prefix, 'keystore');
    const cert = inline('keystore.certificate.chain') || store;
    const key = inline('keystore.key') || store;
    const passphrase = this.get(`${prefix}ssl.key.password`);
    const isNameChecked = this.values.get(`${prefix}ssl.endpoint.identification.algorithm`)?.trim() !== '';
    return {
      ...(ca && { ca }),
      ...(cert && { cert, key }),
      ...(passphrase && { passphrase }),
      ...(!isNameChecked && { checkServerIdentity: () => undefined }),
    };
  }

  /** The content of a store; empty if there is none. */
  private pem(prefix: string, store: 'truststore' | 'keystore'): string {
    const name = `${prefix}ssl.${store}.location`;
    const path = this.get(name);
    if (path === '') return '';
    let text: string;
    try {
      text = textOfFile(readFileSync(path));
    } catch (error) {
      throw this.reject(name, `cannot be read: ${(error as Error).message}`);
    }
    if (text.includes('-----BEGIN')) return withPemLines(text);
    const pem =
      store === 'truststore'
        ? `keytool -exportcert -rfc -keystore ${path} -alias ALIAS > ca.pem`
        : `keytool -importkeystore -srckeystore ${path} -destkeystore key.p12 -deststoretype PKCS12 && openssl pkcs12 -in key.p12 -out key.pem`;
    throw this.reject(name, `is not PEM. Make it so, and name the new file: ${pem}`);
  }

  private reject(name: string, why: string): TidelineError {
    return new TidelineError('bad-option', `${name} in ${this.file} ${why}`);
  }
}

const ESCAPES: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' };

/** Java accepts PEM with spaces in place of its line ends, as a continued line leaves it. OpenSSL does not. */
const withPemLines = (text: string): string =>
  text.replaceAll(
    /(-----BEGIN [^-]+-----)([\s\d+/=A-Za-z]+)(-----END [^-]+-----)[ \t]*\n?/g,
    (_, begin: string, body: string, end: string) =>
      `${begin}\n${body.replaceAll(/\s/g, '').replaceAll(/.{1,64}/g, '$&\n')}${end}\n`,
  );

/** Returns the options of a JAAS login module. A value is a bare word, or stands in double or single quotes. */
const jaasOptionsOf = (text: string): ReadonlyMap<string, string> => {
  const options = text.matchAll(/([\w.]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s;]+))/g);
  return new Map([...options].map(([, name, double, single, bare]) => [name, bare ?? unescaped(double ?? single)]));
};

/** Parses the format of java.util.Properties. A line that ends in a backslash continues in the next, unless it is a comment. */
const parseProperties = (text: string): ReadonlyMap<string, string> => {
  const values = new Map<string, string>();
  const lines = text.split(/\r\n|\r|\n/).map((line) => line.trimStart());
  for (let at = 0; at < lines.length; at++) {
    let line = lines[at];
    if (/^[#!]/.test(line)) continue;
    while (/(?<!\\)(?:\\\\)*\\$/.test(line)) line = line.slice(0, -1) + (lines[++at] ?? '');
    const [, name, value] = /^((?:\\.|[^\\=:\s])+)\s*[=:]?\s*(.*)$/.exec(line) ?? [];
    if (name !== undefined) values.set(unescaped(name), unescaped(value));
  }
  return values;
};

const unescaped = (text: string): string =>
  text.replaceAll(/\\(?:u([0-9a-fA-F]{4})|(.))/g, (_, code: string | undefined, character: string) =>
    code === undefined ? (ESCAPES[character] ?? character) : String.fromCharCode(Number.parseInt(code, 16)),
  );
