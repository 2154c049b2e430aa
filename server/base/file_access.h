// Who may use a file: its owner, group, mode, ACL and other extended attributes. A file that
// replaces another one gets them from here.
//
// Any thread; blocks. Functions that fail set errno.
#pragma once

#include <map>
#include <optional>
#include <string>

#include <sys/types.h>

namespace cairn::server {

class FileAccess {
 public:
    // Doesn't follow a symbolic link at the end of `path`.
    static std::optional<FileAccess> of(const std::string& path);

    // For a folder that replaces this file, or a file that replaces this folder. The same users can
    // read and write it.
    FileAccess for_other_kind() const;

    // Without the permissions that the usual umask leaves to everybody, for a secret.
    FileAccess without_public_access() const;

    // `descriptor` is a new file or folder that only its owner can open. At no moment does it allow
    // others more than this access. False: the user may not set the owner, group or an attribute.
    bool apply_to(int descriptor) const;

    // The last step of apply_to(). Call it again after writing, which clears the set-ID bits.
    bool apply_mode_to(int descriptor) const;

    // Whether the user may give a file this owner and group, as far as that shows without trying.
    bool has_assignable_owner() const;

 private:
    // Calls `change` with whether the entry is that for others, and its three bits.
    void change_permissions(unsigned (*change)(bool is_other, unsigned bits));

    uid_t owner_ = 0;
    gid_t group_ = 0;
    mode_t mode_ = 0;
    std::map<std::string, std::string> attributes_;
};

}  // namespace cairn::server
