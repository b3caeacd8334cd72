/** The file .pgpass. Each line is `host:port:database:user:password`, in which `*` matches all and a backslash escapes. */
import { readFileSync, statSync } from 'node:fs';
import { SOCKET_FOLDERS, type ConnectionParameters } from './connection-parameters.js';

const FIELD = String.raw`((?:\\.|[^:\\])*)`;
const LINE = new RegExp(`^(?!#)${Array(5).fill(FIELD).join(':')}`);

const unescaped = (field: string): string => field.replaceAll(/\\(.)/g, '$1');

/** Returns the password for a server that asks for one. The file is read each time, so that a new password needs no restart. */
export const passwordOf = ({ password, passfile, host, port, dbname, user }: ConnectionParameters): string => {
  if (password !== undefined) return password;
  const file = statSync(passfile, { throwIfNoEntry: false });
  if (file !== undefined && process.platform !== 'win32' && (file.mode & 0o077) !== 0)
    throw new Error(`the server asks for a password, and ${passfile} is not used while others can read it: chmod 600`);
  const wanted = [SOCKET_FOLDERS.includes(host) ? 'localhost' : host, port, dbname, user];
  const found = (file === undefined ? [] : readFileSync(passfile, 'utf8').split(/\r?\n/))
    .map((line) => LINE.exec(line)?.slice(1))
    .find((fields) => fields && wanted.every((each, i) => fields[i] === '*' || unescaped(fields[i]) === each));
  if (found?.[4]) return unescaped(found[4]);
  throw new Error(`the server asks for a password, and neither the URL, PGPASSWORD nor ${passfile} has one`);
};
