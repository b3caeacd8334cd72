import { ViewHost } from '#apps/materializer';
// The bundled server has its own copy of the class.
import { startStandalone } from '../../apps/standalone/src/index.js';

// This program is a node whose last snapshots never end.
ViewHost.prototype.finish = (): Promise<void> => new Promise(() => console.log('last snapshots'));
await startStandalone(process.argv.slice(2));
