#include "server/base/file_access.h"

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <string_view>
#include <vector>

#include <linux/limits.h>
#include <linux/posix_acl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

namespace cairn::server {
namespace {

constexpr const char* access_acl_attribute = "system.posix_acl_access";
constexpr const char* default_acl_attribute = "system.posix_acl_default";

// These vouch for the old content. The kernel also drops or renews them when a file is written.
bool belongs_to_content(std::string_view attribute) {
    return attribute == "security.capability" || attribute == "security.ima" ||
           attribute == "security.evm";
}

// Setting a security label can be forbidden even if it doesn't change.
bool set_attribute(int descriptor, const std::string& name, const std::string& value) {
    std::string present(value.size() + 1, '\0');
    const ssize_t size = ::fgetxattr(descriptor, name.c_str(), present.data(), present.size());
    return (size >= 0 && present.substr(0, static_cast<std::size_t>(size)) == value) ||
           ::fsetxattr(descriptor, name.c_str(), value.data(), value.size(), 0) == 0;
}

}  // namespace

std::optional<FileAccess> FileAccess::of(const std::string& path) {
    struct stat status{};
    if (::lstat(path.c_str(), &status) != 0) {
        return std::nullopt;
    }
    FileAccess access;
    access.owner_ = status.st_uid;
    access.group_ = status.st_gid;
    access.mode_ = status.st_mode;
    std::vector<char> names(XATTR_LIST_MAX);
    const ssize_t names_size = ::llistxattr(path.c_str(), names.data(), names.size());
    if (names_size < 0 && errno != ENOTSUP) {
        return std::nullopt;
    }
    std::vector<char> value(XATTR_SIZE_MAX);
    for (ssize_t at = 0; at < names_size;) {
        const std::string name = names.data() + at;
        at += std::ssize(name) + 1;
        if (belongs_to_content(name)) {
            continue;
        }
        const ssize_t size = ::lgetxattr(path.c_str(), name.c_str(), value.data(), value.size());
        if (size < 0) {
            return std::nullopt;
        }
        access.attributes_[name].assign(value.data(), static_cast<std::size_t>(size));
    }
    return access;
}

void FileAccess::change_permissions(unsigned (*change)(bool, unsigned)) {
    mode_t mode = mode_ & S_IFMT;
    for (const unsigned shift : {0U, 3U, 6U}) {
        mode |= change(shift == 0, (mode_ >> shift) & 7U) << shift;
    }
    mode_ = mode;
    const auto found = attributes_.find(access_acl_attribute);
    if (found == attributes_.end()) {
        return;
    }
    // linux/posix_acl_xattr.h: a header of 4 bytes, then entries of 8 bytes that start with their
    // tag and their permissions, each 16 bits in little-endian order.
    std::string& acl = found->second;
    for (std::size_t at = 4; at + 8 <= acl.size(); at += 8) {
        acl[at + 2] = static_cast<char>(
            change(acl[at] == ACL_OTHER, static_cast<unsigned char>(acl[at + 2])));
    }
}

FileAccess FileAccess::for_other_kind() const {
    FileAccess other = *this;
    std::erase_if(other.attributes_,
                  [](const auto& attribute) { return attribute.first != access_acl_attribute; });
    if (S_ISDIR(mode_)) {
        // Without the right to search the folder, nobody could reach what it had.
        other.change_permissions(
            [](bool, unsigned bits) { return (bits & 1U) != 0 ? bits & 6U : 0U; });
    } else {
        other.change_permissions(
            [](bool, unsigned bits) { return (bits & 4U) != 0 ? bits | 1U : 0U; });
        other.mode_ |= S_IRWXU;  // the owner creates files in it
    }
    other.mode_ = (other.mode_ & ALLPERMS) | (S_ISDIR(mode_) ? S_IFREG : S_IFDIR);
    return other;
}

FileAccess FileAccess::without_public_access() const {
    FileAccess narrowed = *this;
    if ((mode_ & S_IRWXO) != 0) {
        narrowed.change_permissions(
            [](bool is_other, unsigned bits) { return is_other ? 0U : bits; });
        if (!attributes_.contains(access_acl_attribute)) {
            narrowed.mode_ &= ~static_cast<mode_t>(S_IRWXG);
        }
    }
    return narrowed;
}

bool FileAccess::apply_to(int descriptor) const {
    struct stat status{};
    if (::fstat(descriptor, &status) != 0) {
        return false;
    }
    // The group comes before its permissions, or another group would have them for a moment.
    if ((status.st_uid != owner_ || status.st_gid != group_) &&
        ::fchown(descriptor, owner_, group_) != 0) {
        return false;
    }
    // A new file inherits the default ACL of its folder, which the mode would put into effect.
    for (const char* const acl : {access_acl_attribute, default_acl_attribute}) {
        if (::fgetxattr(descriptor, acl, nullptr, 0) >= 0 && ::fremovexattr(descriptor, acl) != 0) {
            return false;
        }
    }
    // The ACL comes last: it opens the file to others, and may take away the right to set the rest.
    const auto set_all = [&](bool is_acl) {
        return std::ranges::all_of(attributes_, [&](const auto& attribute) {
            return attribute.first.starts_with("system.") != is_acl ||
                   set_attribute(descriptor, attribute.first, attribute.second);
        });
    };
    return set_all(false) && set_all(true) && apply_mode_to(descriptor);
}

bool FileAccess::apply_mode_to(int descriptor) const {
    // Some file systems have one mode for all files and refuse chmod().
    struct stat status{};
    return ::fstat(descriptor, &status) == 0 &&
           ((status.st_mode & ALLPERMS) == (mode_ & ALLPERMS) ||
            ::fchmod(descriptor, mode_ & ALLPERMS) == 0);
}

bool FileAccess::has_assignable_owner() const {
    errno = EPERM;
    return ::geteuid() == 0 ||
           (owner_ == ::geteuid() && (group_ == ::getegid() || ::group_member(group_) != 0));
}

}  // namespace cairn::server
