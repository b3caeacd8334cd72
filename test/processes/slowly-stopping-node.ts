import { ViewHost } from '#apps/materializer';
import { startStandalone } from '#apps/standalone';

// This program is a node whose last snapshots never end.
ViewHost.prototype.finish = (): Promise<void> => new Promise(() => console.log('last snapshots'));
await startStandalone(process.argv.slice(2));
