// Files in TMPDIR that only this user can open. For any thread; blocks. If a result isn't open,
// errno says why.
#pragma once

#include <cstdlib>
#include <filesystem>
#include <string>
#include <system_error>

#include <fcntl.h>
#include <unistd.h>

#include "raft/base/descriptor.h"

namespace cairn::server {

inline std::string temporary_directory() {
    if (const char* const chosen = ::secure_getenv("TMPDIR");
        chosen != nullptr && *chosen != '\0') {
        return chosen;
    }
    std::error_code error;
    const std::filesystem::path usual = std::filesystem::temp_directory_path(error);
    return error ? "/tmp" : usual.string();
}

// The caller removes the file at `path`.
inline Descriptor create_temporary_file(std::string& path) {
    path = temporary_directory() + "/cairn-XXXXXX";
    return Descriptor(::mkostemp(path.data(), O_CLOEXEC));
}

// The file is gone when it is closed.
inline Descriptor create_unnamed_file() {
    std::string path;
    Descriptor file = create_temporary_file(path);
    if (file.is_open() && ::unlink(path.c_str()) != 0) {
        file.close();
    }
    return file;
}

}  // namespace cairn::server
