import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import { UsageError } from './exit-code.js';

/** The credentials in the environment, where other users of the machine do not see them. */
export interface Credentials {
  readonly user?: string;
  readonly password?: string;
  readonly token?: string;
}

export const credentials = (env: Readonly<Record<string, string | undefined>> = process.env): Credentials => {
  const { TIDELINE_USER: user, TIDELINE_PASSWORD: password, TIDELINE_TOKEN: token } = env;
  return { ...(user && { user }), ...(password && { password }), ...(token && { token }) };
};

export const authorization = ({ user, password, token }: Credentials): Record<string, string> => {
  if (token !== undefined) return { authorization: `Bearer ${token}` };
  if (password === undefined) return {};
  return { authorization: `Basic ${Buffer.from(`${user ?? ''}:${password}`).toString('base64')}` };
};

/** Reads a password without echo from a terminal, or else from the first line of standard input. */
export const readPassword = async (question: string): Promise<string> => {
  const { stdin, stderr } = process;
  const terminal = stdin.isTTY === true;
  if (terminal) stderr.write(question);
  const unseen = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: stdin, output: unseen, terminal });
  try {
    for await (const line of lines) {
      // A file or a pipe of Windows may begin with a byte-order mark.
      const password = line.replace(/^\ufeff/, '');
      if (password !== '') return password;
      break;
    }
  } finally {
    lines.close();
    if (terminal) stderr.write('\n');
  }
  throw new UsageError('no password was given: type it, or pass it on standard input');
};
