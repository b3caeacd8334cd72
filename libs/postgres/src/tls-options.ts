/** The checks of libpq, as options of Node's TLS. The files are read for each connection, so that renewed ones need no restart. */
import { X509Certificate } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { isIP } from 'node:net';
import { createSecureContext, type ConnectionOptions, type SecureContextOptions, type SecureVersion } from 'node:tls';
import type { ConnectionParameters, Environment } from './connection-parameters.js';

/** The files in which systems keep their authorities. Node's own list applies where there is none. */
const SYSTEM_ROOTS = ['/etc/ssl/certs/ca-certificates.crt', '/etc/pki/tls/certs/ca-bundle.crt', '/etc/ssl/cert.pem'];

/** Returns the authorities that the server's certificate is checked against, or null. A file that exists is used in every mode. */
const rootsOf = (parameters: ConnectionParameters, env: Environment): SecureContextOptions | null => {
  const { sslmode, sslrootcert, sslcrl } = parameters;
  if (sslrootcert === 'system') {
    const file = env['SSL_CERT_FILE'] || SYSTEM_ROOTS.find((each) => existsSync(each));
    return file === undefined ? {} : { ca: [readFileSync(file)] };
  }
  if (existsSync(sslrootcert))
    return { ca: [readFileSync(sslrootcert)], ...(existsSync(sslcrl) && { crl: readFileSync(sslcrl) }) };
  if (!sslmode.startsWith('verify-')) return null;
  throw new Error(
    `sslmode=${sslmode} needs the root certificate ${sslrootcert}, which does not exist: give sslrootcert=FILE or sslrootcert=system`,
  );
};

const identityOf = ({ sslcert, sslkey, sslidentity, sslpassword }: ConnectionParameters): SecureContextOptions => {
  if (sslidentity) return { pfx: readFileSync(sslidentity), passphrase: sslpassword };
  if (!existsSync(sslcert)) return {};
  const key = statSync(sslkey, { throwIfNoEntry: false });
  if (key === undefined)
    throw new Error(
      `the certificate ${sslcert} needs its key ${sslkey}, which does not exist. If it is the server's authority, as in Prisma's URLs, write sslrootcert instead of sslcert`,
    );
  // A key of root may be read by its group.
  if (process.platform !== 'win32' && (key.mode & (key.uid === 0 ? 0o037 : 0o077)) !== 0)
    throw new Error(`the key ${sslkey} is not used while others can read it: chmod 600`);
  return { cert: readFileSync(sslcert), key: readFileSync(sslkey), passphrase: sslpassword };
};

/** Unlike Node, libpq also finds an address among the DNS names, and in the common name of a certificate that lists no address. */
const isCertificateOf = (host: string, certificate: X509Certificate): boolean => {
  if (isIP(host) === 0) return certificate.checkHost(host, { partialWildcards: false }) !== undefined;
  const subject = /(^|, )IP Address:/.test(certificate.subjectAltName ?? '') ? 'never' : 'always';
  return (certificate.checkIP(host) ?? certificate.checkHost(host, { subject, wildcards: false })) !== undefined;
};

/** @throws if a file is missing or cannot be used */
export const tlsOptionsOf = (parameters: ConnectionParameters, env: Environment): ConnectionOptions => {
  const { host, sslmode, sslcert, sslkey, sslidentity } = parameters;
  const roots = rootsOf(parameters, env);
  const options = {
    ...roots,
    ...identityOf(parameters),
    minVersion: parameters.ssl_min_protocol_version as SecureVersion | undefined,
    maxVersion: parameters.ssl_max_protocol_version as SecureVersion | undefined,
  };
  try {
    return {
      secureContext: createSecureContext(options),
      rejectUnauthorized: roots !== null,
      ...(isIP(host) === 0 && { servername: host }),
      checkServerIdentity: (_name, { raw }) =>
        sslmode !== 'verify-full' || isCertificateOf(host, new X509Certificate(raw))
          ? undefined
          : new Error(`the server's certificate is not for ${host}`),
    };
  } catch (cause) {
    const identity = sslidentity ? `${sslidentity} with sslpassword` : `${sslcert} with ${sslkey} and sslpassword`;
    const files = (options.key ?? options.pfx) === undefined ? parameters.sslcrl : identity;
    throw new Error(`${files} cannot be used: ${(cause as Error).message}`, { cause });
  }
};
