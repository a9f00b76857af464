//! What players, backends and operators can do, whichever transport carries their requests.
