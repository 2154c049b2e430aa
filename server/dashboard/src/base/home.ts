// Where this page comes from. A proxy can serve it below a path, such as https://example.com/cairn/.

/** The path without its final slash, such as "/cairn"; empty for a node's own address. */
export const home_path = location.pathname.replace(/\/+[^/]*$/, "");

/** The address of the node, or the proxy, that served this page. */
export const home_base = location.origin + home_path;

/** Browsers share storage and channels within an origin, but pages below other paths belong to other clusters. */
export const ownKey = (key: string) => key + home_path;
