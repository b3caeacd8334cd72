import type { SecureContextOptions } from 'node:tls';
import type { TidelineError } from '#kernel';
import type { ClientWatch } from './client-watch.js';

/** The current certificate and key, and the authority that signs the other nodes' certificates. */
export interface TlsIdentity {
  readonly options: Pick<SecureContextOptions, 'cert' | 'key' | 'ca'>;
  /** Calls the listener when the certificate changes; open connections are unaffected. Returns a function that removes the listener. */
  onChange(listener: () => void): () => void;
}

/** The TLS settings of a transport. A side without settings uses plain TCP. */
export interface TransportTls {
  readonly server?: TlsIdentity;
  readonly client?: {
    /** The authorities that may have signed the server's certificate. Default: those that Node trusts. */
    readonly ca?: string | Buffer;
  };
  /** Mutual authentication between nodes. */
  readonly peers?: PeerIdentity;
  /** Returns the reason why new connections are rejected at the moment, or null. */
  readonly rejection?: () => TidelineError | null;
  /** Limits the connections that the transport accepts. */
  readonly watch?: ClientWatch;
}

export type PeerIdentity =
  /** Both sides show a certificate that the authority has signed. The names in it do not matter. */
  | { readonly identity: TlsIdentity }
  /** Both sides have this pre-shared key of 32 bytes. */
  | { readonly key: Buffer };
