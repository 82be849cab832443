// The entry for bundlers, which choose it by the condition "module". The order of these imports matters.
import { takeBack } from "./bundle-require.mjs";
import * as oncemq from "./index.js";

takeBack();

export * from "./index.js";
export default oncemq;
