#include "server/node/catalog/certificate_names.h"

#include <utility>

#include <spdlog/spdlog.h>

#include "raft/core/little_endian.h"
#include "server/base/printable.h"

namespace cairn::server {

namespace {

constexpr const char* certificates_file = "bound-certificates";

}  // namespace

CertificateNames::CertificateNames(const NodeContext& node)
    : node_(node), directory_(node.options.disk.directory) {
    if (directory_ == nullptr) {
        return;
    }
    const std::string path = directory_->path() + "/" + certificates_file;
    const auto file = directory_->files().open(path, raft::FileSystem::OpenMode::read);
    std::string bytes;
    const auto error =
        file ? (*file)->read_at(0, fsm::catalog_bytes_max, bytes).error() : file.error();
    if (error && !raft::is_missing(error)) {
        spdlog::error("can't read {}: {}; a certificate whose token has ended may count as a user",
                      path, error.message());
    }
    fsm::BoundCertificates saved;
    for (raft::ByteReader reader(bytes); !reader.rest().empty();) {
        saved.ids.push_back(reader.number<std::uint64_t>());
    }
    add(saved);
    saved_count_ = saved.ids.size();
}

void CertificateNames::add(const fsm::BoundCertificates& more) {
    fsm::BoundCertificates all = *known_;
    all.add(more);
    if (all != *known_) {
        known_ = std::make_shared<const fsm::BoundCertificates>(std::move(all));
    }
}

void CertificateNames::follow(const fsm::SharedCatalog& catalog) {
    if (std::exchange(catalog_, catalog) == catalog) {
        return;
    }
    fsm::BoundCertificates all = catalog->certificates();
    all.add(*known_);
    if (all != *known_) {
        known_ = std::make_shared<const fsm::BoundCertificates>(std::move(all));
    }
}

void CertificateNames::add(const fsm::TokenTable& tokens) {
    if (!known_->is_complete) {
        add(fsm::BoundCertificates::of(tokens));
    }
}

void CertificateNames::tick() {
    warn_of_users();
    const std::size_t count = has_unrecorded() ? known_->ids.size() : 0;
    if (count == saved_count_ || is_saving_ || directory_ == nullptr) {
        return;
    }
    const auto result = std::make_shared<raft::IoResult<void>>();
    const auto save = [directory = directory_, known = known_, count, result] {
        std::string bytes;
        for (std::size_t i = 0; i < count; ++i) {
            bytes += raft::little_endian(known->ids[i]);
        }
        *result = raft::write_file_atomically(directory->files(), directory->path(),
                                              certificates_file, bytes);
    };
    is_saving_ = node_.runner.run(save, [this, count, result] {
        is_saving_ = false;
        saved_count_ = *result ? count : saved_count_;
        if (!std::exchange(has_failed_, !*result) && has_failed_) {
            spdlog::warn("can't write {}/{}: {}; retrying", directory_->path(), certificates_file,
                         result->error().message());
        }
    });
}

void CertificateNames::warn_of_users() {
    const fsm::SharedTokens& tokens = node_.metadata.tokens().visible();
    const std::pair now(tokens ? tokens->users().revision() : 0, known_);
    if (!tokens || std::exchange(checked_, now) == now) {
        return;
    }
    std::erase_if(reported_users_, [&](const std::string& name) {
        return !known_->has(name) || tokens->users().find_user(name) == nullptr;
    });
    if (known_->ids.empty()) {
        return;
    }
    tokens->users().for_each_user([this](const auto& user) {
        if (known_->has(user->name) && reported_users_.insert(user->name).second) {
            spdlog::warn(
                "the certificate {} is or was bound to a token, or reserved for one, so it doesn't "
                "stand for the user with that name; see cairn certificate list",
                in_quotes(user->name));
        }
    });
}

}  // namespace cairn::server
