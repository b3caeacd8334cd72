import type { SecureContextOptions } from 'node:tls';
import type { TidelineError } from '#kernel';

/** A certificate with its key, as they are now, and the authority of the others. */
export interface TlsIdentity {
  readonly options: Pick<SecureContextOptions, 'cert' | 'key' | 'ca'>;
  /** Servers have the new certificate from then on; connections that are open stay. Returns how to take that back. */
  onChange(listener: () => void): () => void;
}

/** TLS of a transport; without a part that side is plain. */
export interface TransportTls {
  readonly server?: TlsIdentity;
  readonly client?: {
    /** Certificates of whoever may have signed that of the server; those that Node trusts unless given. */
    readonly ca?: string | Buffer;
  };
  /** Nodes among themselves. */
  readonly peers?: PeerIdentity;
  /** Returns the reason why nobody may connect at the moment, or null. */
  readonly rejection?: () => TidelineError | null;
}

export type PeerIdentity =
  /** Both sides show a certificate that the authority has signed. The names in it do not matter. */
  | { readonly identity: TlsIdentity }
  /** Both sides have this key of 32 bytes. */
  | { readonly key: Buffer };
