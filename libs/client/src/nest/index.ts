/** The part of `tideline/nest` that the client has. Every name here is public. */
export { OnRecord, type OnRecordOptions } from './on-record.js';
export { TidelineModule, type TidelineModuleAsyncOptions, type TidelineModuleOptions } from './tideline.module.js';
