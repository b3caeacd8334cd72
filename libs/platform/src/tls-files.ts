import { readFileSync, unwatchFile, watchFile } from 'node:fs';
import { createSecureContext, type SecureContextOptions } from 'node:tls';
import { TidelineError, textOfFile } from '#kernel';

const POLL_INTERVAL_MS = 1000;

interface Files {
  readonly cert: string;
  readonly key: string;
  /** Null if nodes do not authenticate each other by certificates. */
  readonly ca: string | null;
}

type Contents = Pick<SecureContextOptions, 'cert' | 'key' | 'ca'>;

const readPem = (file: string): Buffer => Buffer.from(textOfFile(readFileSync(file)));

/**
 * A certificate, its key and the nodes' authority, read from files and reloaded when one of them changes. Servers use the new ones for new
 * connections. A certificate and key that do not match, as between two writes, are ignored.
 */
export class TlsFiles {
  private current: Contents;
  private readonly listeners = new Set<() => void>();
  private readonly follow = (): void => {
    try {
      this.current = this.read();
    } catch (error) {
      this.say(`the certificate stays as it is: ${(error as Error).message}`);
      return;
    }
    this.say(`the certificate was read again from ${this.files.cert}`);
    for (const listener of this.listeners) listener();
  };

  /** @throws TidelineError `bad-option` */
  constructor(
    private readonly files: Files,
    private readonly say: (message: string) => void,
  ) {
    this.current = this.read();
    for (const file of this.paths) watchFile(file, { interval: POLL_INTERVAL_MS, persistent: false }, this.follow);
  }

  get options(): Contents {
    return this.current;
  }

  onChange(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  close(): void {
    for (const file of this.paths) unwatchFile(file, this.follow);
  }

  private get paths(): readonly string[] {
    const { cert, key, ca } = this.files;
    return ca === null ? [cert, key] : [cert, key, ca];
  }

  private read(): Contents {
    const { cert, key, ca } = this.files;
    try {
      const contents = {
        cert: readPem(cert),
        key: readPem(key),
        ...(ca !== null && { ca: readPem(ca) }),
      };
      createSecureContext(contents);
      return contents;
    } catch (cause) {
      const authority = ca === null ? '' : ` and peer-ca ${ca}`;
      const message = `tls-cert ${cert} with tls-key ${key}${authority} cannot be used: ${(cause as Error).message}`;
      throw new TidelineError('bad-option', message, { cause });
    }
  }
}
