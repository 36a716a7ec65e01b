import java.util.Hashtable;
import java.util.Map;
import javax.naming.Context;
import javax.naming.directory.InitialDirContext;
import javax.naming.directory.SearchControls;

/** Prints the entries that a search finds. The arguments are the URL, bind name, password, base and filter. */
public class Search {
    public static void main(String[] arguments) throws Exception {
        var directory = new InitialDirContext(new Hashtable<>(Map.of(
            Context.INITIAL_CONTEXT_FACTORY, "com.sun.jndi.ldap.LdapCtxFactory",
            Context.PROVIDER_URL, arguments[0],
            Context.SECURITY_PRINCIPAL, arguments[1],
            Context.SECURITY_CREDENTIALS, arguments[2],
            Context.REFERRAL, "ignore")));
        var controls = new SearchControls();
        controls.setSearchScope(SearchControls.SUBTREE_SCOPE);
        var found = directory.search(arguments[3], arguments[4], controls);
        while (found.hasMore()) {
            System.out.println(found.next().getNameInNamespace());
        }
    }
}
