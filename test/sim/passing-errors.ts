/** The errors of a read that say nothing about the file. */
export const PASSING_ERRORS = ['EIO', 'EACCES', 'EMFILE', 'no memory'] as const;

export const passingErrorOf = (code: (typeof PASSING_ERRORS)[number], path: string): Error =>
  code === 'no memory'
    ? new RangeError('Array buffer allocation failed')
    : Object.assign(new Error(`${code}: ${path}`), { code });
