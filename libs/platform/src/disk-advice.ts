const RIGHTS = 'Let the user of this process read and write the data directory';
const FILES = 'Raise the limit on open files';
const DISK = "Check the disk and the system's log";

const ADVICE: Readonly<Record<string, string>> = {
  EIO: DISK,
  ESTALE: DISK,
  EROFS: 'Check the disk, mount it for writing',
  ENOSPC: 'Free space or inodes on that disk (df -h and df -i show which it lacks)',
  EDQUOT: "Raise this user's quota on that disk",
  EACCES: RIGHTS,
  EPERM: RIGHTS,
  EBUSY: 'Keep other programs, such as virus scanners, out of the data directory',
  EMFILE: FILES,
  ENFILE: FILES,
  ENOMEM: 'Give the machine more memory',
};

const CAUSES_MAX = 5;

/** Says what an operator should do if an error, or one of its causes, is the system's refusal of a file operation. Otherwise returns null. */
export const diskAdviceOn = (thrown: unknown): string | null => {
  let error = thrown;
  for (let depth = 0; error instanceof Error && depth < CAUSES_MAX; depth++) {
    const { code = '', path } = error as NodeJS.ErrnoException;
    if (path !== undefined && Object.hasOwn(ADVICE, code)) return `${ADVICE[code]}, and start the node again`;
    error = error.cause;
  }
  return null;
};
