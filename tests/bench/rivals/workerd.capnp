using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  services = [
    (name = "main", worker = .main),
    (name = "disk", disk = (path = "data", writable = true)),
    (name = "internet", network = (allow = [])),
  ],
  # The command line gives the address.
  sockets = [(name = "http", http = (), service = "main")],
);

const main :Workerd.Worker = (
  modules = [
    (name = "workerd.js", esModule = embed "workerd.js"),
    (name = "table.js", esModule = embed "table.js"),
    (name = "rules.js", esModule = embed "rules.js"),
  ],
  compatibilityDate = "2027-01-01",
  bindings = [(name = "BATTLES", durableObjectNamespace = "Battle")],
  durableObjectNamespaces = [(className = "Battle", uniqueKey = "battles", enableSql = true)],
  durableObjectStorage = (localDisk = "disk"),
);
