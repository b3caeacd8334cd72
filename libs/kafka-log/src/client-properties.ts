import type { ConnectionOptions } from 'node:tls';
import { unescape } from 'node:querystring';
import { WRITTEN_CODECS, type CodecName } from '#kafka';
import { systemClock, systemScheduler } from '#kernel';
import { BearerTokens, type TokenSource } from './bearer-tokens.js';
import type { BrokerAccess, BrokerAddress } from './broker-access.js';
import { JAAS, PropertiesFile } from './properties-file.js';
import { LOST_SCHEMAS, type RegistryAccess, type RegistryBearer } from './schemas/schema-registry.js';
import { SASL_MECHANISMS, type SaslAccount } from './sasl-client.js';
import { TlsProperties } from './tls-properties.js';
import { TokenEndpoint } from './token-endpoint.js';
import { TokenModule } from './token-module.js';

const OAUTH = 'sasl.oauthbearer.';
const REGISTRY = 'schema.registry.';
/** The port of a broker whose address has none, as in librdkafka. */
const DEFAULT_PORT = '9092';

/**
 * The properties file of a client of Java or of librdkafka. These settings are read, and those of tls-properties.ts:
 *
 *     bootstrap.servers · security.protocol · sasl.mechanism · sasl.jaas.config with username and password · compression.type
 *     sasl.oauthbearer.token.endpoint.url, .client.credentials.client.id and .secret, .scope, .header.urlencode
 *     sasl.jaas.config with clientId, clientSecret, scope, extension_NAME, and ssl.* for the token server
 *     librdkafka's metadata.broker.list · sasl.mechanisms · sasl.username and .password · compression.codec
 *     librdkafka's sasl.oauthbearer.client.id, .client.secret and .extensions · https.ca.location or .pem for the token server
 *     schema.registry.url · schema.registry.ssl.*, as ssl.* · basic.auth.* and bearer.auth.*, also after schema.registry.
 *     Tideline's own tideline.lost.schemas
 *
 * Other settings, such as those of consumers, are ignored, as Java's clients do.
 */
export class ClientProperties {
  private readonly file: PropertiesFile;

  /** @throws TidelineError `bad-option` */
  constructor(path: string) {
    this.file = new PropertiesFile(path);
  }

  /** `access` and `registry` add a warning for each setting that turns off a check of TLS, or that is not used. */
  get warnings(): string[] {
    return [...this.file.warnings];
  }

  /** If `seeds` is empty, the file's `bootstrap.servers` are used. `tokenFile` is the module of `--kafka-token`. @throws TidelineError `bad-option` */
  access(seeds: readonly BrokerAddress[], tokenFile: string | null = null): BrokerAccess {
    const protocol = this.file.get('security.protocol').toUpperCase() || 'PLAINTEXT';
    if (!/^(SASL_)?(PLAINTEXT|SSL)$/.test(protocol)) throw this.file.reject('security.protocol', `is ${protocol}`);
    if (tokenFile !== null && !protocol.startsWith('SASL'))
      throw this.file.reject('security.protocol', `is ${protocol}, but kafka-token needs SASL_SSL or SASL_PLAINTEXT`);
    return {
      seeds: seeds.length > 0 ? seeds : this.seeds(),
      tls: protocol.endsWith('SSL') ? new TlsProperties(this.file, '').options() : null,
      sasl: protocol.startsWith('SASL') ? this.account(tokenFile) : null,
      codec: this.codec,
    };
  }

  /** Says why the file's compression is not used, or is null. Kafka takes uncompressed batches too, so this is no error. */
  get compressionWarning(): string | null {
    const { compression, codec, file } = this;
    if (compression === '' || codec !== undefined) return null;
    return `compression.type in ${file.path} is ${compression}, which is not a codec, so records go to Kafka uncompressed. Choose one of ${WRITTEN_CODECS.join(', ')}`;
  }

  private get compression(): string {
    return this.file.get('compression.type', 'compression.codec').toLowerCase();
  }

  private get codec(): CodecName | undefined {
    return WRITTEN_CODECS.find((name) => name === this.compression);
  }

  /** Returns null if there is no schema registry. `sasl` is the brokers' account, which it may share. @throws TidelineError `bad-option` */
  registry(sasl: SaslAccount | null = null): RegistryAccess | null {
    const texts = this.file
      .get('schema.registry.url')
      .split(/\s*,\s*/)
      .filter(Boolean);
    if (texts.length === 0) return null;
    if (!texts.every((text) => URL.canParse(text))) throw this.file.reject('schema.registry.url', 'is no URL');
    const urls = texts.map((text) => new URL(text));
    const { username, password } = urls[0];
    const loginOfUrl = username === '' && password === '' ? null : unescape(`${username}:${password}`);
    const isInherited = this.ofRegistry('basic.auth.credentials.source').toUpperCase() === 'SASL_INHERIT';
    const inherited = isInherited && sasl !== null && 'password' in sasl ? `${sasl.username}:${sasl.password}` : null;
    const login = this.ofRegistry('basic.auth.user.info') || (loginOfUrl ?? inherited);
    const bearer = login === null ? this.file.readOrWarn('bearer.auth.*', () => this.registryBearer(sasl)) : null;
    const lost = this.lostSchemas();
    return {
      urls: urls.map(({ origin, pathname }) => origin + pathname),
      login,
      tls: new TlsProperties(this.file, REGISTRY).options(),
      ...(bearer && { bearer }),
      ...(lost.length > 0 && { lost }),
    };
  }

  private ofRegistry(name: string): string {
    return this.file.get(name, REGISTRY + name);
  }

  private registryBearer(sasl: SaslAccount | null): RegistryBearer | null {
    const get = (name: string): string => this.ofRegistry(`bearer.auth.${name}`);
    const required = (name: string): string => {
      if (get(name) === '') throw this.file.reject(`bearer.auth.${name}`, 'is missing');
      return get(name);
    };
    const bearerOf = (tokens: BearerTokens, poolOfBrokers = ''): RegistryBearer => ({
      tokens,
      cluster: get('logical.cluster'),
      identityPool: get('identity.pool.id') || poolOfBrokers,
    });
    const source = get('credentials.source').toUpperCase();
    const refusal = (why: string): Error => this.file.reject('bearer.auth.credentials.source', `is ${source}${why}`);
    switch (source) {
      case '':
        return null;
      case 'STATIC_TOKEN': {
        const token = required('token');
        const issue: TokenSource['issue'] = () => Promise.resolve({ token });
        return bearerOf(tokensOf({ name: 'bearer.auth.token', issue, reset: () => undefined }));
      }
      case 'OAUTHBEARER': {
        const url = this.tokenUrl('bearer.auth.issuer.endpoint.url', get('issuer.endpoint.url'));
        const login = `${required('client.id')}:${required('client.secret')}`;
        return bearerOf(tokensOf(new TokenEndpoint({ url, login, scope: get('scope'), tls: this.tokenServerTls() })));
      }
      case 'SASL_OAUTHBEARER_INHERIT': {
        if (sasl?.mechanism !== 'OAUTHBEARER') throw refusal(", but the brokers' mechanism is not OAUTHBEARER");
        const pool = sasl.extensions.find((extension) => extension.startsWith('identityPoolId='));
        return bearerOf(sasl.tokens, pool?.split('=')[1]);
      }
      default:
        throw refusal('; known are STATIC_TOKEN, OAUTHBEARER and SASL_OAUTHBEARER_INHERIT');
    }
  }

  private lostSchemas(): string[] {
    const names = this.file
      .get(LOST_SCHEMAS)
      .split(/\s*,\s*/)
      .filter(Boolean);
    const wrong = names.find((name) => !/^([1-9]\d*|[\da-f-]{36}|[\w.-]+-(key|value))$/.test(name));
    if (wrong === undefined) return names;
    throw this.file.reject(
      LOST_SCHEMAS,
      `has "${wrong}", but takes ids, GUIDs, TOPIC-key and TOPIC-value, with commas between them`,
    );
  }

  private seeds(): BrokerAddress[] {
    const seeds = this.file.get('bootstrap.servers', 'metadata.broker.list').split(',').filter(Boolean);
    if (seeds.length === 0) throw this.file.reject('bootstrap.servers', 'is missing');
    return seeds.map((text) => {
      const address = /^\s*(?:\w+:\/\/)?([\w.-]+|\[[^\]]+\])\s*$/.test(text) ? `${text.trim()}:${DEFAULT_PORT}` : text;
      const [, host, port] = /^\s*(?:\w+:\/\/)?\[?([^\]]+?)\]?:(\d{1,5})\s*$/.exec(address) ?? [];
      if (host === undefined) throw this.file.reject('bootstrap.servers', `has ${text}, which is no HOST:PORT`);
      return { host, port: Number(port) };
    });
  }

  private account(tokenFile: string | null): SaslAccount {
    const name = this.file.get('sasl.mechanism', 'sasl.mechanisms').toUpperCase() || 'GSSAPI';
    if (tokenFile !== null && name !== 'OAUTHBEARER')
      throw this.file.reject('sasl.mechanism', `is ${name}, but kafka-token needs OAUTHBEARER`);
    const mechanism = SASL_MECHANISMS.find((known) => known === name);
    if (mechanism === undefined) {
      throw this.file.reject('sasl.mechanism', `is ${name}; known are ${SASL_MECHANISMS.join(', ')}`);
    }
    if (mechanism === 'OAUTHBEARER') {
      const source = tokenFile === null ? this.tokenEndpoint() : new TokenModule(tokenFile);
      return { mechanism, tokens: tokensOf(source), extensions: this.extensions() };
    }
    const valueOf = (option: string): string => {
      const value = this.file.values.get(JAAS + option) ?? this.file.values.get(`sasl.${option}`)?.trim();
      if (value !== undefined) return value;
      throw this.file.reject(`sasl.${option}`, `is missing, and sasl.jaas.config has no ${option}="…"`);
    };
    return { mechanism, username: valueOf('username'), password: valueOf('password') };
  }

  private tokenEndpoint(): TokenEndpoint {
    const urlName = `${OAUTH}token.endpoint.url`;
    const url = this.tokenUrl(urlName, this.file.get(urlName), '. Other sources of tokens need kafka-token');
    const isEncoded = this.file.get(`${OAUTH}header.urlencode`).toLowerCase() === 'true';
    const credential = (part: string, option: string): string => {
      const name = `${OAUTH}client.credentials.client.${part}`;
      const value = this.file.get(name, `${OAUTH}client.${part}`, JAAS + option);
      if (value === '') throw this.file.reject(name, `is missing, and sasl.jaas.config has no ${option}="…"`);
      return isEncoded ? encodeURIComponent(value) : value;
    };
    return new TokenEndpoint({
      url,
      login: `${credential('id', 'clientId')}:${credential('secret', 'clientSecret')}`,
      scope: this.file.get(`${OAUTH}scope`, `${JAAS}scope`),
      tls: this.tokenServerTls(),
    });
  }

  private tokenUrl(name: string, text: string, advice = ''): URL {
    if (/^https?:/i.test(text) && URL.canParse(text)) return new URL(text);
    throw this.file.reject(name, `is ${text ? 'no URL of http or https' : 'missing'}${advice}`);
  }

  private tokenServerTls(): ConnectionOptions {
    const properties = new TlsProperties(this.file, JAAS);
    const options = properties.options();
    const ca = options.ca ?? this.file.readOrWarn('https.ca.*', () => properties.authorities('https.ca'));
    return { ...options, ...(ca && { ca }) };
  }

  private extensions(): string[] {
    const prefix = `${JAAS}extension_`;
    const options = [...this.file.values].filter(([name]) => name.startsWith(prefix));
    const listed = this.file.get(`${OAUTH}extensions`).split(/\s*,\s*/);
    const extensions = [...options.map((option) => option.join('=').slice(prefix.length)), ...listed.filter(Boolean)];
    if (extensions.every((text) => /^(?!auth=)[A-Za-z]+=[ -~]+$/.test(text))) return extensions;
    throw this.file.reject(
      'an extension of OAUTHBEARER',
      'needs a name of letters other than auth, and a value in ASCII',
    );
  }
}

/** Tokens expire by the real time, also on a test node whose clock is advanced. */
const tokensOf = (source: TokenSource): BearerTokens =>
  new BearerTokens(source, { clock: systemClock, scheduler: systemScheduler });
