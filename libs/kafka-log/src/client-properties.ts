import { readFileSync } from 'node:fs';
import type { ConnectionOptions } from 'node:tls';
import { unescape } from 'node:querystring';
import { TidelineError } from '#kernel';
import type { BrokerAccess, BrokerAddress } from './broker-access.js';
import type { RegistryAccess } from './schemas/schema-registry.js';
import { SASL_MECHANISMS, type SaslAccount } from './sasl-client.js';

/**
 * The properties file of Java's clients, of which these connection settings are read:
 *
 *     bootstrap.servers · security.protocol · sasl.mechanism · sasl.jaas.config with username and password
 *     ssl.truststore.location or .certificates · ssl.keystore.location, or .certificate.chain and .key · ssl.key.password, all in PEM
 *     ssl.endpoint.identification.algorithm · schema.registry.url · basic.auth.user.info
 *
 * Other settings, such as those of consumers, are ignored, as Java's clients do.
 */
export class ClientProperties {
  private readonly values: ReadonlyMap<string, string>;

  /** @throws TidelineError `bad-option` */
  constructor(private readonly file: string) {
    try {
      this.values = parseProperties(readFileSync(file, 'utf8'));
    } catch (cause) {
      throw new TidelineError('bad-option', `kafka-config cannot be read: ${(cause as Error).message}`, { cause });
    }
  }

  /** The value; empty if there is none. */
  get(name: string): string {
    return this.values.get(name) ?? '';
  }

  /** If `seeds` is empty, the file's `bootstrap.servers` are used. @throws TidelineError `bad-option` */
  access(seeds: readonly BrokerAddress[]): BrokerAccess {
    const protocol = this.get('security.protocol').toUpperCase() || 'PLAINTEXT';
    if (!/^(SASL_)?(PLAINTEXT|SSL)$/.test(protocol)) throw this.reject('security.protocol', `is ${protocol}`);
    return {
      seeds: seeds.length > 0 ? seeds : this.seeds(),
      tls: protocol.endsWith('SSL') ? this.tls() : null,
      sasl: protocol.startsWith('SASL') ? this.account() : null,
    };
  }

  /** Null: there is no schema registry. */
  get registry(): RegistryAccess | null {
    const url = this.get('schema.registry.url').split(',')[0];
    if (url === '') return null;
    if (!URL.canParse(url)) throw this.reject('schema.registry.url', 'is no URL');
    const login = this.get('basic.auth.user.info') || this.get('schema.registry.basic.auth.user.info');
    const parsed = new URL(url);
    if (parsed.username === '' && parsed.password === '') return { url, login: login || null };
    // `fetch` rejects a URL with credentials, and quotes them in its error.
    const loginOfUrl = unescape(`${parsed.username}:${parsed.password}`);
    parsed.username = '';
    parsed.password = '';
    return { url: parsed.href, login: login || loginOfUrl };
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

  private account(): SaslAccount {
    const name = this.get('sasl.mechanism') || 'GSSAPI';
    const mechanism = SASL_MECHANISMS.find((known) => known === name);
    if (mechanism === undefined) {
      throw this.reject('sasl.mechanism', `is ${name}; known are ${SASL_MECHANISMS.join(', ')}`);
    }
    const jaas = this.get('sasl.jaas.config');
    const valueOf = (option: string): string => {
      const [, text] = new RegExp(`\\b${option}\\s*=\\s*"((?:[^"\\\\]|\\\\.)*)"`).exec(jaas) ?? [];
      if (text === undefined) throw this.reject('sasl.jaas.config', `has no ${option}="…"`);
      return text.replaceAll(/\\(.)/g, '$1');
    };
    return { mechanism, username: valueOf('username'), password: valueOf('password') };
  }

  private tls(): ConnectionOptions {
    const ca = this.get('ssl.truststore.certificates') || this.pem('truststore');
    const store = this.pem('keystore');
    const cert = this.get('ssl.keystore.certificate.chain') || store;
    const key = this.get('ssl.keystore.key') || store;
    const passphrase = this.get('ssl.key.password');
    const isNameChecked = this.values.get('ssl.endpoint.identification.algorithm') !== '';
    return {
      ...(ca && { ca }),
      ...(cert && { cert, key }),
      ...(passphrase && { passphrase }),
      ...(!isNameChecked && { checkServerIdentity: () => undefined }),
    };
  }

  /** The content of a store; empty if there is none. */
  private pem(store: 'truststore' | 'keystore'): string {
    const name = `ssl.${store}.location`;
    const path = this.get(name);
    if (path === '') return '';
    let text: string;
    try {
      text = readFileSync(path, 'latin1');
    } catch (error) {
      throw this.reject(name, `cannot be read: ${(error as Error).message}`);
    }
    if (text.includes('-----BEGIN')) return text;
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

/** Parses the format of java.util.Properties. A line that ends in a backslash continues in the next, without its leading space. */
const parseProperties = (text: string): ReadonlyMap<string, string> => {
  const values = new Map<string, string>();
  const lines = text.replaceAll(/(?<!\\)((?:\\\\)*)\\\r?\n[ \t\f]*/g, '$1').split(/\r?\n/);
  for (const line of lines) {
    const [, name, value] = /^\s*((?:\\.|[^\\=:\s])+)\s*[=:]?\s*(.*)$/.exec(line) ?? [];
    if (name === undefined || /^[#!]/.test(name)) continue;
    values.set(unescaped(name), unescaped(value));
  }
  return values;
};

const unescaped = (text: string): string =>
  text.replaceAll(/\\(?:u([0-9a-fA-F]{4})|(.))/g, (_, code: string | undefined, character: string) =>
    code === undefined ? (ESCAPES[character] ?? character) : String.fromCharCode(Number.parseInt(code, 16)),
  );
