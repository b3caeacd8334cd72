import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import { backupSourceFor } from '../../../apps/gateway/src/service/backup-source.js';
import { inMemoryCatalog } from '../../../libs/catalog/src/testing/index.js';
import { SimulatedDisk } from '../../../libs/storage/src/testing/index.js';
import { restoreBackup, takeBackup, withLog, type BackupSource, type RestoreResult, type Site } from '#backup';
import { GROUPS_TOPIC, randomBelow, type GroupId, type SeededRng } from '#kernel';
import { forwarded } from '#net';
import { backupServiceV1, forEachBatch } from '#wire';
import { checkRestored, type RestoredLog } from '../checkers/restored-transactions.js';
import { EPOCH_MS } from '../machine.js';
import { Caller } from './caller.js';
import type { Transactions } from './transactions.js';

const ROOT = '/backup';
/** A restore with `--until` goes back at most this far before the end of the last run. */
const BACK_MS_MAX = 3000;

/** A backup renames the folder of its run, and a simulated disk renames only files. This disk never crashes. */
class BackupDisk extends SimulatedDisk {
  override renameSync(from: string, to: string): void {
    if (!/\/(\d+|data)$/.test(from)) return super.renameSync(from, to);
    this.mkdirSync(to);
    for (const name of this.readdirSync(from)) this.renameSync(`${from}/${name}`, `${to}/${name}`);
    this.rmdirSync(from);
  }
}

/** An operator who takes backups while transactions run, and restores them on a machine of its own. */
export class Restores {
  private readonly site: Omit<Site, 'dataDir'> & Required<Pick<Site, 'scheduler'>>;
  private readonly source: BackupSource;
  private restores = 0;

  constructor(
    private readonly run: Transactions,
    owner: number,
    private readonly rng: SeededRng,
  ) {
    const { queue } = run.world;
    const scheduler = queue.scheduler(owner, () => true);
    const clock = { wallMs: () => Math.floor(EPOCH_MS + queue.now), monotonicMs: () => queue.now };
    this.site = { fs: new BackupDisk(scheduler, rng.fork()), clock, scheduler, rng };
    const caller = new Caller(run.world, owner, rng.fork());
    // The pauses give transactions the time to commit between the steps of a backup.
    this.source = forwarded(backupServiceV1, async (callOn) => {
      await caller.sleep(30);
      return caller.retried(({ backupParts }) => callOn(backupSourceFor(SYSTEM_USER, backupParts)));
    }) as BackupSource;
  }

  /** Adds a run to the backup, and checks a restore of its end and one of an earlier time. */
  backUpAndRestore(): void {
    const { run, site, source, rng } = this;
    const { time } = run.finish('a backup', takeBackup({ ...site, root: ROOT, source }));
    for (const until of [null, time - randomBelow(rng, BACK_MS_MAX)]) {
      const [result, logs] = run.finish('a restore', this.restore(until));
      checkRestored(run.world, result, logs);
    }
  }

  private async restore(until: number | null): Promise<[RestoreResult, RestoredLog[]]> {
    const { topics } = this.run;
    const site = { ...this.site, dataDir: `/restored-${++this.restores}` };
    const catalog = inMemoryCatalog();
    const result = await restoreBackup({ ...site, root: ROOT, until, openCatalog: async () => catalog });
    const read = (group: GroupId, name: string): Promise<RestoredLog> =>
      withLog(site, { group, name: result.node }, async (log) => {
        const batches: Buffer[] = [];
        for await (const run of log.read())
          forEachBatch(run, (at, length) => batches.push(Buffer.from(run.subarray(at, at + length))));
        return { group, name, baseOffset: log.baseOffset, batches };
      });
    const logs: RestoredLog[] = [];
    for (const topic of [GROUPS_TOPIC, ...topics.names])
      for (const [partition, group] of topics.groupsOf(topic).entries())
        logs.push(await read(group, `${topic}/${partition}`));
    return [result, logs];
  }
}
