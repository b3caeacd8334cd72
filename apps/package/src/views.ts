/** `tideline/views`: projections, which are views that your own classes build. */
export * from './projections.js';
export {
  InjectView,
  ViewHandle,
  type PageOptions,
  type ReadOptions,
  type StatePage,
  type ViewStateChange,
  type ViewStateEntry,
} from '#apps/materializer';
