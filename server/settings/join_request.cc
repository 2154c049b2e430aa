#include "server/settings/join_request.h"

#include <filesystem>
#include <fstream>

namespace cairn::server {

Expected<> apply_join_request(ServeOptions& options) {
    const std::string path = options.data_dir + "/" + join_request_name;
    std::error_code unknown;  // the node reports a directory that it can't use
    if (!std::filesystem::exists(path, unknown) ||
        std::filesystem::exists(options.data_dir + "/identity", unknown)) {
        return {};
    }
    std::string url;
    std::getline(std::ifstream(path), url);
    const Expected<Endpoint> member = parse_endpoint(url);
    if (!member) {
        return Error::damaged(path + ": has no member's address; run cairn restore --join again");
    }
    options.join = *member;
    options.rejoin = options.waits_for_init = true;
    return {};
}

}  // namespace cairn::server
