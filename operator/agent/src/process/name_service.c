/* Keeps a static glibc from loading the name service modules of the image or machine that pgherd runs in.
 *
 * A static glibc still obeys /etc/nsswitch.conf, and loads the shared modules that it names. Those are built for another glibc, and can
 * crash the process: in images of the Red Hat family, `myhostname` does so for every name that DNS does not know. The services `files`
 * and `dns` are built in. This call covers every library that looks a name up, and Rust has no safe binding for it. */

#include <nss.h>

__attribute__((constructor)) static void use_built_in_name_services(void) {
  /* These calls fail only without memory, and then /etc/nsswitch.conf applies. */
  (void)__nss_configure_lookup("hosts", "files dns");
  (void)__nss_configure_lookup("passwd", "files");
  (void)__nss_configure_lookup("group", "files");
}
