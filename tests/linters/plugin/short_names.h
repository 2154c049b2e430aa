// An alias, a `using` or a `using namespace` also applies to the later files of a unit. This finds
// the files that rely on those of another file.
#pragma once

#include <clang/AST/DeclCXX.h>
#include <llvm/ADT/DenseMap.h>
#include <llvm/ADT/STLExtras.h>
#include <llvm/ADT/SmallVector.h>

#include "tests/linters/plugin/requirements.h"

namespace cairn::lint {

class ShortNames {
 public:
    void add(const clang::UsingDirectiveDecl& directive) {
        llvm::DenseSet<const clang::Decl*> done;
        open(*directive.getNominatedNamespace(), directive, done);
    }

    // Adds what a namespace declares, and what the namespaces within it declare.
    void add_all(const clang::Decl& declaration) {
        if (const auto* directive = llvm::dyn_cast<clang::UsingDirectiveDecl>(&declaration)) {
            if (!directive->isImplicit()) {
                add(*directive);
            }
        } else if (const auto* space = llvm::dyn_cast<clang::NamespaceDecl>(&declaration)) {
            for (const clang::Decl* member : space->decls()) {
                add_all(*member);
            }
        } else if (is_alias(declaration)) {
            const auto& alias = llvm::cast<clang::NamedDecl>(declaration);
            aliases_[alias.getDeclName()].push_back(&alias);
        }
    }

    // For a name that code in `scope` uses without a qualifier.
    void require(const clang::NamedDecl& found, const clang::DeclContext& scope,
                 Requirements& needs) const {
        if (!found.getDeclContext()->getRedeclContext()->isFileContext()) {
            needs.declared(&found);
            return;
        }
        // Several files may give something the same name, and Clang records only one of them.
        if (const auto others = aliases_.find(found.getDeclName()); others != aliases_.end()) {
            const auto is_usable = [&](const clang::NamedDecl* named) {
                return needs.sees_any_declaration(*named) && is_in_reach(*named, scope, needs);
            };
            if (llvm::any_of(others->second, is_usable) || is_usable(found.getUnderlyingDecl())) {
                needs.declared(llvm::isa<clang::UsingShadowDecl>(found) ? found.getUnderlyingDecl()
                                                                        : nullptr);
                return;
            }
        }
        needs.declared(&found);
        const Directives directives = directives_for(found);
        if (!directives.empty() && !is_in_reach(found, scope, needs)) {
            needs.missing("the `using namespace` for '" + found.getQualifiedNameAsString() + "'",
                          *directives.front());
        }
    }

 private:
    using Directives = llvm::SmallVector<const clang::UsingDirectiveDecl*, 0>;

    static bool is_alias(const clang::Decl& declaration) {
        return llvm::isa<clang::UsingShadowDecl, clang::TypedefNameDecl, clang::NamespaceAliasDecl>(
            declaration);
    }

    bool is_in_reach(const clang::NamedDecl& named, const clang::DeclContext& scope,
                     Requirements& needs) const {
        for (const clang::DeclContext* home : homes_of(named)) {
            if (home->Encloses(&scope)) {
                return true;
            }
        }
        return llvm::any_of(directives_for(named),
                            [&](const clang::Decl* directive) { return needs.sees(*directive); });
    }

    Directives directives_for(const clang::NamedDecl& named) const {
        Directives found;
        for (const clang::DeclContext* home : homes_of(named)) {
            found.append(by_namespace_.lookup(home));
        }
        return found;
    }

    // A name in an inline or anonymous namespace is also visible in the enclosing namespace.
    static llvm::SmallVector<const clang::DeclContext*, 4> homes_of(const clang::NamedDecl& named) {
        llvm::SmallVector<const clang::DeclContext*, 4> homes;
        for (const clang::DeclContext* home = named.getDeclContext();; home = home->getParent()) {
            home = home->getRedeclContext();
            homes.push_back(home->getPrimaryContext());
            const auto* space = llvm::dyn_cast<clang::NamespaceDecl>(home);
            if (space == nullptr || !(space->isInline() || space->isAnonymousNamespace())) {
                return homes;
            }
        }
    }

    // Directives are transitive: `using namespace std::chrono` also opens std::chrono_literals.
    void open(const clang::NamespaceDecl& space, const clang::UsingDirectiveDecl& directive,
              llvm::DenseSet<const clang::Decl*>& done) {
        if (done.insert(space.getCanonicalDecl()).second) {
            by_namespace_[space.getPrimaryContext()].push_back(&directive);
            for (const clang::UsingDirectiveDecl* inner : space.using_directives()) {
                open(*inner->getNominatedNamespace(), directive, done);
            }
        }
    }

    llvm::DenseMap<const clang::DeclContext*, Directives> by_namespace_;
    llvm::DenseMap<clang::DeclarationName, llvm::SmallVector<const clang::NamedDecl*, 0>> aliases_;
};

}  // namespace cairn::lint
