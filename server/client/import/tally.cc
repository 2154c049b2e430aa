#include "server/client/import/tally.h"

#include <optional>

#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/terminal/output.h"

namespace cairn::client::importing {

void Tally::count_overruled() {
    // In Cairn's own format, each line counts as a write of its own.
    ++(format != Format::cairn ? repeated_ : options_.replace ? imported : kept);
}

void Tally::leave_out(const Entry& entry, bool lease_exists, const Plan& plan) {
    constexpr std::size_t reasons_max = 20;
    const std::optional<Entry> lease = plan.find(entry.lease);
    if (!lease_exists && lease && (lease->expire_ns || lease->ttl_ns != 0)) {
        ++lease_expired_;  // so the value would be gone anyway
        return;
    }
    ++without_lease_;
    std::string reason = "the lease " + server::in_quotes(entry.lease) +
                         (lease_exists ? " is full, or a lease would have a lease itself"
                                       : " doesn't exist; create it and import again");
    if (!lease_exists && format == Format::etcd) {
        reason =
            "etcdctl doesn't export leases; cairn backup --from-etcd copies them, and "
            "jq 'del(.kvs[].lease)' makes the keys permanent";
    } else if (left_out_.size() >= reasons_max && !left_out_.contains(reason)) {
        reason = "their leases are missing too, or can't take them";
    }
    LeftOut& left = left_out_[reason];
    if (left.count++ == 0) {
        left.first_name = entry.name;
    }
}

int Tally::print_summary(int exit_status) const {
    for (const auto& [reason, left] : left_out_) {
        complain(fmt::format("{} out {}{}: {}", options_.dry_run ? "would leave" : "left",
                             server::in_quotes(left.first_name),
                             left.count > 1 ? fmt::format(" and {} more", left.count - 1) : "",
                             reason));
    }
    return printed(summary(),
                   without_lease_ > 0 && exit_status == exit_done ? exit_refused : exit_status);
}

std::string Tally::summary() const {
    const auto part = [](const char* before, std::uint64_t count, const char* after) {
        return count > 0 ? fmt::format(",{}{}{}", before, count, after) : "";
    };
    if (options_.json) {
        return fmt::format(
            "{{\"imported\":{},\"kept\":{},\"expired\":{},\"without_lease\":{}{}{}{}}}\n", imported,
            kept, expired + lease_expired_, without_lease_, part("\"folders\":", folders, ""),
            part("\"repeated\":", repeated_, ""),
            options_.dry_run
                ? fmt::format(R"(,"created":{},"replaced":{},"dry_run":true)", created, replaced)
                : "");
    }
    const char* const left_out = options_.dry_run ? " leave out " : " left out ";
    return (options_.dry_run ? fmt::format("would create {} values", created)
                             : fmt::format("imported {} values", imported)) +
           part(" replace ", replaced, "") +
           part(options_.dry_run ? " keep " : " kept ", kept,
                options_.replace ? " that are equal" : " that exist") +
           part(left_out, expired, " that have expired") +
           part(left_out, lease_expired_, " whose lease has expired") +
           part(left_out, without_lease_, " that can't be tied to their lease") +
           part(left_out, repeated_, " that the file sets again") +
           part(left_out, folders, " that are folders") + "\n";
}

}  // namespace cairn::client::importing
