import { findInstallation } from '../../../src/group/postgres/server/installation.js';
import { hasTool } from '../../support/tools.js';

/** Says why tests with PostgreSQL cannot run here; null if they can. */
export const MISSING = await findInstallation(null).then(
  () => null,
  (error) => `${error.message}: apt install postgresql`,
);

hasTool(MISSING === null, `PostgreSQL: ${MISSING}`);
