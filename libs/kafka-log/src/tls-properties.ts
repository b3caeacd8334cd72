import { existsSync, readFileSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createSecureContext, type ConnectionOptions } from 'node:tls';
import { textOfFile } from '#kernel';
import type { PropertiesFile } from './properties-file.js';

/*
 * The settings of TLS, each after `ssl.`. All certificates and keys are PEM. If a file has both names, Java's counts.
 *
 *                          Java                                                librdkafka
 *     authorities          truststore.location, .certificates                  ca.location, ca.pem
 *     own certificate      keystore.location, .certificate.chain and .key      certificate.location, .pem and key.location, .pem
 *     its key's password   key.password                                        key.password
 *     any host's name      endpoint.identification.algorithm=                  endpoint.identification.algorithm=none
 *     any certificate                                                          enable.ssl.certificate.verification=false
 *     further limits                                                           crl.location, cipher.suites, curves.list, sigalgs.list
 */

/** Node has no counterpart of these settings. */
const IGNORED = ['ca.certificate.stores', 'providers', 'engine.location'];
/** In a folder, OpenSSL trusts only the files that are named by the hash of their subject. */
const HASHED_NAME = /^[\da-f]{8}\.\d+$/;

/** The settings for one kind of server. `prefix` stands before their names, and is empty for the brokers. */
export class TlsProperties {
  constructor(
    private readonly file: PropertiesFile,
    private readonly prefix: string,
  ) {}

  /** @throws TidelineError `bad-option` */
  options(): ConnectionOptions {
    const { file } = this;
    const java = this.ofJava();
    const options = file.readOrWarn(`librdkafka's ${this.nameOf('*')}`, () => this.withLibrdkafka(java)) ?? java;
    if (options.rejectUnauthorized === false)
      file.warn(
        this.verificationName,
        'is false, so the node takes any certificate, and others can pose as the server',
      );
    else if (options.checkServerIdentity !== undefined)
      file.warn(this.nameOf('endpoint.identification.algorithm'), 'lets the node take a certificate for any host');
    return options;
  }

  /** Returns librdkafka's authorities in `NAME.pem` or `NAME.location`; empty for Node's own. @throws TidelineError `bad-option` */
  authorities(name: string): string {
    const location = `${name}.location`;
    const path = this.file.get(location);
    if (path === 'probe') return this.inline(`${name}.pem`);
    if (!existsSync(path) || !statSync(path).isDirectory()) return this.pemOf(name);
    const files = this.reading(location, () => readdirSync(path))
      .filter((each) => HASHED_NAME.test(each))
      .map((each) => join(path, each))
      .filter((each) => existsSync(each));
    if (files.length === 0)
      throw this.file.reject(location, `is a folder without an index. Name a file, or run: openssl rehash ${path}`);
    return files.map((each) => this.textAt(location, each)).join('\n');
  }

  private get verificationName(): string {
    return `${this.prefix}enable.ssl.certificate.verification`;
  }

  private nameOf(setting: string): string {
    return `${this.prefix}ssl.${setting}`;
  }

  private get(setting: string): string {
    return this.file.get(this.nameOf(setting));
  }

  private ofJava(): ConnectionOptions {
    const ca = withPemLines(this.get('truststore.certificates')) || this.store('truststore');
    const store = this.store('keystore');
    const cert = withPemLines(this.get('keystore.certificate.chain')) || store;
    const key = withPemLines(this.get('keystore.key')) || store;
    const passphrase = this.get('key.password');
    const isNameChecked = this.file.values.get(this.nameOf('endpoint.identification.algorithm'))?.trim() !== '';
    return {
      ...(ca && { ca }),
      ...(cert && { cert, key }),
      ...(passphrase && { passphrase }),
      ...(!isNameChecked && { checkServerIdentity: () => undefined }),
    };
  }

  private withLibrdkafka(java: ConnectionOptions): ConnectionOptions {
    const { file } = this;
    const ca = java.ca === undefined ? this.authorities(this.nameOf('ca')) : '';
    // Node reads only the first list of a text.
    const crl = this.pemOf(this.nameOf('crl')).match(/-----BEGIN[^]+?-----END [^-]+-----/g);
    const ecdhCurve = this.get('curves.list');
    const sigalgs = this.get('sigalgs.list');
    const ciphers = this.get('cipher.suites');
    const hasJavasCiphers = /^(TLS|SSL)_/.test(ciphers);
    for (const setting of [...IGNORED, ...(hasJavasCiphers ? ['cipher.suites'] : [])])
      if (this.get(setting) !== '') file.warn(this.nameOf(setting), "is ignored, and Node's default is used");
    const isNameChecked = this.get('endpoint.identification.algorithm').toLowerCase() !== 'none';
    const isVerified = !/^(false|f|0)$/i.test(file.get(this.verificationName));
    const added: ConnectionOptions = {
      ...(ca && { ca }),
      ...(java.cert === undefined && this.ownCertificate()),
      ...(crl && { crl }),
      ...(ciphers && !hasJavasCiphers && { ciphers }),
      ...(ecdhCurve && { ecdhCurve }),
      ...(sigalgs && { sigalgs }),
      ...(!isNameChecked && { checkServerIdentity: () => undefined }),
      ...(!isVerified && { rejectUnauthorized: false }),
    };
    const options = { ...java, ...added };
    try {
      if (Object.keys(added).length > 0) createSecureContext(options);
    } catch (error) {
      throw file.reject(this.nameOf('*'), `cannot be used: ${(error as Error).message}`);
    }
    return options;
  }

  private ownCertificate(): ConnectionOptions {
    const cert = this.pemOf(this.nameOf('certificate'));
    const key = this.pemOf(this.nameOf('key')) || (cert.includes('PRIVATE KEY-----') ? cert : '');
    if (cert === '' && key === '') return {};
    if (cert !== '' && key !== '') return { cert, key };
    const missing = this.nameOf(cert === '' ? 'certificate.location' : 'key.location');
    throw this.file.reject(missing, 'is missing: a certificate and its key belong together');
  }

  /** Returns the text in `NAME.pem`, or else in the file at `NAME.location`; empty if there is none. */
  private pemOf(name: string): string {
    const location = `${name}.location`;
    const path = this.file.get(location);
    const inline = this.inline(`${name}.pem`);
    return inline !== '' || path === '' ? inline : this.checked(location, this.textAt(location, path));
  }

  private inline(name: string): string {
    const text = this.file.get(name);
    return text === '' ? '' : this.checked(name, text);
  }

  /** Returns the content of one of Java's stores; empty if there is none. */
  private store(store: 'truststore' | 'keystore'): string {
    const name = this.nameOf(`${store}.location`);
    const path = this.file.get(name);
    if (path === '') return '';
    const text = this.textAt(name, path);
    // PKCS #12 begins with the byte 0x30. Node could read it, but would then also trust the authorities in it.
    const ofKeystore = text.startsWith('0')
      ? `openssl pkcs12 -in ${path} -out key.pem`
      : `keytool -importkeystore -srckeystore ${path} -destkeystore key.p12 -deststoretype PKCS12 && openssl pkcs12 -in key.p12 -out key.pem`;
    const command =
      store === 'truststore' ? `keytool -exportcert -rfc -keystore ${path} -alias ALIAS > ca.pem` : ofKeystore;
    return this.checked(name, text, `. Make it so, and name the new file: ${command}`);
  }

  private checked(name: string, text: string, advice = ''): string {
    if (text.includes('-----BEGIN')) return withPemLines(text);
    throw this.file.reject(name, `is not PEM${advice}`);
  }

  private textAt(name: string, path: string): string {
    // The error of a failed read would quote the key.
    if (path.includes('-----BEGIN')) throw this.file.reject(name, 'is PEM, but should be the path of a file');
    return this.reading(name, () => textOfFile(readFileSync(path)));
  }

  private reading<T>(name: string, read: () => T): T {
    try {
      return read();
    } catch (error) {
      throw this.file.reject(name, `cannot be read: ${(error as Error).message}`);
    }
  }
}

/** Java accepts PEM with spaces in place of its line ends, as a continued line leaves it. OpenSSL does not. */
const withPemLines = (text: string): string =>
  text.replaceAll(
    /(-----BEGIN [^-]+-----)([\s\d+/=A-Za-z]+)(-----END [^-]+-----)[ \t]*\n?/g,
    (_, begin: string, body: string, end: string) =>
      `${begin}\n${body.replaceAll(/\s/g, '').replaceAll(/.{1,64}/g, '$&\n')}${end}\n`,
  );
