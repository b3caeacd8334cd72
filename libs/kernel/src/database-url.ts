/** Hides a line's rest from a URL of PostgreSQL on. In a mistyped URL, any part may be the password. */
export const withoutDatabaseUrl = (text: string): string => text.replaceAll(/postgres(ql)?:\/.*/gi, '(hidden)');

/** Every user of a machine can list the arguments of its processes, unless a title replaces them. */
export const hideDatabaseUrlsInTitle = (): void => {
  const words = [process.argv0, ...process.execArgv, ...process.argv.slice(1)];
  const title = words.map(withoutDatabaseUrl).join(' ');
  if (title !== words.join(' ')) process.title = title;
};
